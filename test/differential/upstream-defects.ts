/**
 * The requests that crash upstream etcd or make its members diverge among themselves, and how a run avoids each. There
 * is no correct behavior to compare with. `replays/upstream/NAME.json` demonstrates each one on upstream members alone.
 */
import type { Release } from "../interop/upstream-etcd.ts";
import { isSet, type Message, messageOf, messagesOf, numberOf, textOf } from "./message.ts";
import type { Call, Mode, Plan, Program } from "./plan.ts";

/** What is known when a request is sent. Requests in flight count as successful. */
export interface Situation {
  readonly mode: Mode;
  readonly version: Release;
  /** The program of the member that receives the request. */
  readonly proposer: Program;
  readonly isAuthEnabled: boolean;
  /** The types of the active alarms. */
  readonly alarms: ReadonlySet<number>;
  readonly endsWithDowngrade: boolean;
  /** Pair only: the request compacts at the revision of a transaction that {@link putsDeletedKey}. */
  readonly compactsAtRewrite?: boolean;
}

export type Avoidance =
  | "skip"
  /** Send it through a quorate member. */
  | "through quorate"
  /** Send it while no other request is in flight, so that the situation is exact. */
  | "alone"
  /** As `alone`, with a new token of root. */
  | "alone as root";

interface Defect {
  readonly name: string;
  readonly avoid: (step: Call, situation: Situation) => Avoidance | false;
}

const alarmAction = { get: 0, activate: 1, deactivate: 2 };
const noSpace = 1;

/** For a request that quorate rejects before the proposal. A pair has no upstream response to compare with. */
function rejectedByQuorate({ mode, proposer }: Situation): Avoidance | false {
  return mode === "pair" ? "skip" : proposer === "upstream" && "through quorate";
}

const defects: readonly Defect[] = [
  {
    // The duplicate check reads the range end "\0" as an empty range. If the delete removes the key, the put finds no
    // previous value, and every member panics, again at each restart.
    name: "put-after-open-delete",
    avoid: ({ call, request }, situation) =>
      call === "KV/Txn" && reusesDeletedKey(request, [], needsKey) && rejectedByQuorate(situation),
  },
  {
    // If a revision deletes a key and then puts it, a compaction at exactly that revision keeps only the tombstone. The
    // member exits when it reads the key. In a concurrent run the revision of a transaction can be unknown.
    name: "compaction-loses-key",
    avoid: (step, { mode, compactsAtRewrite }) =>
      (mode === "pair" ? compactsAtRewrite === true : putsDeletedKey(step)) && "skip",
  },
  {
    // 3.5.30 stores the learner flag of the entry, which upstream never sets. Later releases keep the stored flag.
    name: "update-promotes-learner",
    avoid: ({ call }, { version, proposer }) =>
      version === "3.5" && call === "Cluster/MemberUpdate" && proposer === "upstream" && "through quorate",
  },
  {
    // The applier returns neither a response nor an error, and the proposer dereferences nil.
    name: "unknown-alarm-action",
    avoid: ({ call, request }, situation) =>
      call === "Maintenance/Alarm" &&
      !Object.values(alarmAction).includes(numberOf(request, "action")) &&
      rejectedByQuorate(situation),
  },
  {
    // Every 3.5 member panics with "unimplemented alarm activation".
    name: "unknown-alarm-type",
    avoid: (step, situation) =>
      situation.version === "3.5" && ![0, 1, 2].includes(activatedAlarm(step)) && rejectedByQuorate(situation),
  },
  {
    // 3.5 does not validate the sort target, and dereferences nil when it sorts.
    name: "unknown-sort-target",
    avoid: ({ request }, situation) =>
      situation.version === "3.5" && hasUnknownSortTarget(request) && rejectedByQuorate(situation),
  },
  {
    // Before it downgrades its storage, a member looks up the version of each enum value in its WAL, and panics at an unknown one.
    // The snapshot that a downgrade forces may hide the entry first, so no replay demonstrates this reliably.
    name: "unknown-enum-before-downgrade",
    avoid: ({ request }, situation) => {
      const values = [numberOf(request, "alarm"), numberOf(messageOf(request, "perm"), "permType")];
      return situation.endsWithDowngrade && values.some((value) => ![0, 1, 2].includes(value)) && "skip";
    },
  },
  {
    // bbolt rejects the key, and every member exits, again at each restart.
    name: "long-name",
    avoid: ({ call, request }, situation) =>
      /^Auth\/(User|Role)Add$/.test(call) &&
      numberOf(messageOf(request, "name"), "$length") > 32_768 &&
      rejectedByQuorate(situation),
  },
  {
    // In 3.5 and 3.6 only the proposer checks the top-level ranges of a transaction. If one is compacted, in the future
    // or forbidden, the proposer writes nothing and its peers write. A concurrent request can make any range with a
    // revision, or of a user other than root, fail.
    name: "range-checked-by-proposer",
    avoid: ({ call, request, as }, { mode, version, proposer, isAuthEnabled }) => {
      if (mode === "pair" || version === "3.7") return false;
      if (call === "Auth/AuthEnable") return "alone";
      if (call !== "KV/Txn" || proposer !== "upstream") return false;
      const ops = branchesOf(request).flat();
      const ranges = ops.flatMap((op) => messagesOf(op, "request_range"));
      const mayFail = (range: Message): boolean => isSet(range, "revision") || (isAuthEnabled && as !== "root");
      return ranges.length < ops.length && ranges.some(mayFail) && "through quorate";
    },
  },
  {
    // When an alarm is activated, a 3.5 member replaces its chain of appliers by one without permission checks, but
    // after a restart it has the whole chain. So a forbidden request is applied by some members only. quorate rejects
    // it before the proposal, which is exact only while no other request changes the permissions.
    name: "alarm-disables-permissions",
    avoid: (step, { version, proposer, isAuthEnabled, alarms }) => {
      if (version !== "3.5") return false;
      if (isAuthEnabled && alarms.size > 0) return proposer === "upstream" ? "alone as root" : "alone";
      return (step.call === "Maintenance/Alarm" || step.call === "Auth/AuthEnable") && "alone";
    },
  },
  {
    // A running 3.5 member enforces only the alarm type that was activated last, and none after one type is
    // deactivated. A restarted member enforces both.
    name: "alarm-replaces-alarm",
    avoid: (step, { version, alarms }) => {
      const type = activatedAlarm(step);
      return version === "3.5" && type !== 0 && [...alarms].some((active) => active !== type) && "skip";
    },
  },
  {
    // Under NOSPACE, 3.5.30 applies a transaction whose puts are all nested. Later releases reject it, as quorate does.
    name: "nested-put-without-space",
    avoid: ({ call, request }, { version, proposer, alarms }) => {
      if (version !== "3.5" || proposer !== "upstream" || call !== "KV/Txn" || !alarms.has(noSpace)) return false;
      return !hasPut(request, false) && hasPut(request, true) && "through quorate";
    },
  },
];

/** @param demonstrated - a defect that is not avoided. */
export function avoidances(step: Call, situation: Situation, demonstrated: string | undefined): Set<Avoidance> {
  const applicable = defects.filter(({ name }) => name !== demonstrated);
  return new Set(applicable.map(({ avoid }) => avoid(step, situation)).filter((avoidance) => avoidance !== false));
}

export function endsWithDowngrade({ steps }: Plan): boolean {
  const last = steps.at(-1);
  return (
    last !== undefined &&
    "call" in last &&
    last.call === "Maintenance/Downgrade" &&
    numberOf(last.request, "action") === 1
  );
}

/** The type of the alarm that a step activates, or 0. */
export function activatedAlarm({ call, request }: Call): number {
  const isActivation = call === "Maintenance/Alarm" && numberOf(request, "action") === alarmAction.activate;
  return isActivation ? numberOf(request, "alarm") : 0;
}

/** Whether a plain put may follow a delete of its key, which only a delete to the end of the key space allows. */
export function putsDeletedKey({ call, request }: Call): boolean {
  return call === "KV/Txn" && reusesDeletedKey(request, [], (put) => put !== undefined && !needsKey(put));
}

const needsKey = (put: Message | undefined): boolean => isSet(put, "ignore_value") || isSet(put, "ignore_lease");

const branchesOf = (txn: Message): Message[][] => [messagesOf(txn, "success"), messagesOf(txn, "failure")];

/** @param request - a range or a transaction. */
function hasUnknownSortTarget(request: Message): boolean {
  const inner = branchesOf(request)
    .flat()
    .flatMap((op) => [...messagesOf(op, "request_range"), ...messagesOf(op, "request_txn")]);
  return ![0, 1, 2, 3, 4].includes(numberOf(request, "sort_target")) || inner.some(hasUnknownSortTarget);
}

function hasPut(txn: Message, includesNested: boolean): boolean {
  const isPut = (op: Message): boolean =>
    "request_put" in op || (includesNested && messagesOf(op, "request_txn").some((nested) => hasPut(nested, true)));
  return branchesOf(txn).flat().some(isPut);
}

/** @param deletedFrom - the start keys of the open-ended deletes that may run earlier. This function adds to it. */
function reusesDeletedKey(txn: Message, deletedFrom: string[], counts: (put: Message | undefined) => boolean): boolean {
  const before = [...deletedFrom];
  return branchesOf(txn).some((ops) => {
    const starts = [...before];
    const isReused = ops.some((op) => {
      const [put, deletion, nested] = ["request_put", "request_delete_range", "request_txn"].map((field) =>
        messageOf(op, field),
      );
      if (textOf(deletion, "range_end") === "\0") starts.push(textOf(deletion, "key"));
      if (counts(put) && starts.some((start) => start <= textOf(put, "key"))) return true;
      return nested !== undefined && reusesDeletedKey(nested, starts, counts);
    });
    deletedFrom.push(...starts);
    return isReused;
  });
}
