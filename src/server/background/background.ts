/** A member's background tasks. Each has its own timer, and all are stopped together. */
import { AlarmType } from "../../alarm/alarm-store.ts";
import { type Caller, rootUser } from "../../auth/caller.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import type { Timer } from "../../platform/clock.ts";
import { CompactionRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { Veto } from "../consensus/proposals.ts";
import { startAutoCompaction } from "./auto-compaction.ts";
import { CompactionDebt } from "./compaction-debt.ts";
import { CompactionLoop } from "./compaction-loop.ts";
import { DataDirMonitor } from "./data-dir-monitor.ts";
import { LeaseExpiry } from "./lease-expiry.ts";
import { type CatchUpLog, Snapshotter } from "./snapshotter.ts";
import { UnappliedGrants } from "./unapplied-grants.ts";
import { UsageMonitor } from "./usage-monitor.ts";

export interface BackgroundParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly catchUp: CatchUpLog;
  /** Forwards lease renewals to the leader. */
  readonly leaseRequests: { renew(id: bigint, renewLocally: () => Promise<number>, stream?: object): Promise<number> };
}

export class Background {
  readonly dataDir: DataDirMonitor;
  readonly snapshotter: Snapshotter;
  readonly leases: LeaseExpiry;
  readonly compactions: CompactionLoop;
  readonly usage: UsageMonitor;
  readonly #autoCompaction: Timer | undefined;

  constructor(parts: BackgroundParts) {
    const { config, platform, log, bootstrapped, applied, consensus, lifecycle } = parts.base;
    const { state, catchUp, leaseRequests } = parts;
    const { clock, disk, failpoints = failpointsOff } = platform;
    const { dirs, wal, storage, savedSnapshot, skipped } = bootstrapped;
    const { backend, membership, consistentIndex, lessor, store, auth, alarms } = state;
    this.dataDir = new DataDirMonitor(parts.base);
    this.snapshotter = new Snapshotter({
      config,
      dirs,
      dataDir: this.dataDir,
      disk,
      clock,
      log,
      backend,
      wal,
      storage,
      savedSnapshot,
      skippedBytes: skipped.sizes.reduce((sum, size) => sum + size, 0),
      membership,
      consistentIndex,
      applied,
      ahead: consensus.ahead,
      failpoints,
      catchUp,
      fatal: (error) => lifecycle.fail(error),
    });
    const root = (): Caller => ({ username: rootUser, revision: auth.revision });
    // Applying would reject the entry, but a 3.5 member that enforces only a later NOSPACE alarm would apply it.
    const vetoIfCorrupt: Veto = () => (alarms.isRaised(AlarmType.Corrupt) ? "corrupt" : undefined);
    this.leases = new LeaseExpiry({
      clock,
      log,
      lessor,
      failpoints,
      checkpoints: config.leaseCheckpoint,
      unappliedGrants: new UnappliedGrants(consensus.node, applied),
      propose: (kind, request, callback, veto) => {
        const vetoes = kind === "leaseRevoke" ? () => vetoIfCorrupt() ?? veto?.() : veto;
        consensus.proposeAsLeader(kind, request, callback, auth.isEnabled ? root() : undefined, vetoes);
      },
      forward: (id, renewLocally, stream) => leaseRequests.renew(id, renewLocally, stream),
      readIndex: (callback) => consensus.readIndex(callback),
      confirmLeader: (callback) => consensus.confirmLeader(callback),
      hasLeaderLease: () => consensus.hasLeaderLease(),
      fastKeepAlive: config.fastLeaseKeepAlive,
      isCaughtUp: () => consensus.isCaughtUp,
      whenApplied: () => consensus.whenApplied(),
    });
    const limitBytes = state.quota.limitBytes - state.quota.reserveBytes;
    const onCapacity = (): void => parts.base.scheduler.schedule();
    const debt = new CompactionDebt({ store, backend, clock, log, quotaBytes: limitBytes, onCapacity });
    consensus.admitProposals = (queuedMs) => debt.admit(queuedMs);
    backend.setLeaderCheck(() => consensus.node.isLeader);
    const { compactionSleepIntervalMs: pauseMs, memory } = config;
    this.compactions = new CompactionLoop({
      store,
      clock,
      log,
      backend,
      pauseMs,
      debt,
      writeBufferBytes: memory.writeBufferBytes,
    });
    this.usage = new UsageMonitor({ store, clock, backend, limitBytes });
    this.#autoCompaction = startAutoCompaction(config.autoCompaction, {
      clock,
      log,
      isLeader: () => consensus.node.isLeader,
      currentRevision: () => store.currentRevision,
      compact: (revision, callback) => {
        const request = CompactionRequest.encode({ revision: BigInt(revision), physical: false }).finish();
        consensus.proposeAsLeader("compaction", request, callback, undefined, vetoIfCorrupt);
      },
    });
  }

  /** No timer runs after this. */
  stop(): void {
    this.leases.stop();
    this.compactions.stop();
    this.usage.stop();
    this.#autoCompaction?.cancel();
    this.snapshotter.stop();
  }

  /** Resolves when a Raft snapshot in progress has been saved. */
  settled(): Promise<void> {
    return this.snapshotter.settled();
  }
}
