/** The code of the apply path that no client request reaches, with the reasons. `--coverage` fails on any other gap. */

interface Exception {
  readonly reason: string;
  /** Matched against `FILE | DECLARATION OF THE FUNCTION | LINE`, in which `»` marks the start of the gap. */
  readonly patterns: readonly RegExp[];
}

const exceptions: readonly Exception[] = [
  {
    reason: "Assertions: no member writes such an entry, and an error other than an EtcdError is a bug",
    patterns: [
      /InvariantError|unreachable\(|instanceof EtcdError\)\) »throw/,
      /entry-applier.ts \| \*apply\(.*»} else/,
      /entry-request.ts \| function decodeV2.*»} catch/,
      /»case "none"/,
    ],
  },
  {
    reason: "Rejected by the API before the proposal; upstream rejects it too, or crashes (see upstream-defects.ts)",
    patterns: [
      /applier.ts \| #alarm\(.*»default/,
      // A top-level range is nested or checked before the proposal, so it cannot fail after the writes.
      /applier.ts \| \*#txn\(.*»(} catch|pin)/,
      /txn.ts.*run.error !== undefined\) »/,
      /txn.ts \| function\* executeOp.*»default/,
      /txn.ts \| function (putOp|executePut)\(.*»(return false|.*keyNotFound)/,
      /role-access.ts.*interval === undefined\) »continue/,
    ],
  },
  {
    reason: "Entries that only etcd before 3.5, its v2 API or its own tests write",
    patterns: [
      /»case "(range|downgradeVersionTest)"/,
      /request.kind === "v2"\) »/,
      /memberAttributes \?\? /,
      /membership-applier.ts \| applyV2.*StartError/,
      /role-access.ts.*»successor\(start\)/,
      /options\?\.»noPassword === true \? new/,
      /password !== "" && »|hashPassword/,
      /conf-change.ts \| #replayPromotion.*(promoted = |Forcibly)/,
    ],
  },
  {
    reason: "Entries that members propose on their own: lease checkpoints, and the attributes of a removed member",
    patterns: [/leaseCheckpoint/, /membership-applier.ts \| setAttributes/],
  },
  {
    reason: "Depends on the order of two events inside a member, which a client cannot select",
    patterns: [/physical-compaction.ts.*isDone\) »/, /prepareInvertedRanges.*»undefined/],
  },
  {
    reason: "A cluster version above the newest supported one",
    patterns: [/function rejectNewerCluster/],
  },
  {
    reason: "Selected by flags or by the size of the deployment, not by requests",
    patterns: [
      /quota.ts \| (export function reserveOf|constructor|logTo)/,
      /quota.ts \| isAvailable.*(»this.#store|bytesMax|sizeNeeded|liveBytes)/,
      /WritebackBuf\?\./,
      /onApplied\?\./,
      /isOverLimit\) »break/,
    ],
  },
  {
    reason: "Used by offline tools, backups or tests, not when a member applies an entry",
    patterns: [
      /(offline-applier|roll-forward|applied-log).ts/,
      /static »?open\(|\?\? »new WorkMeter|onCommit === undefined|get term\(|ordersPermissionsByEnd\?\.\(\) \?\? »/,
    ],
  },
  {
    reason: "Metrics and server log lines, which change neither state nor responses",
    patterns: [/(slow-apply|apply-durations).ts/, /remainingBytes|#keysBefore|storeLog.warn|isLearner \?\? »/],
  },
];

export function reasonNotReached(file: string, owner: string, code: string): string | undefined {
  const gap = `${file} | ${owner.trim()} | ${code}`;
  return exceptions.find(({ patterns }) => patterns.some((pattern) => pattern.test(gap)))?.reason;
}
