/**
 * The mutations: deliberate bugs that the checkers must catch. Each wraps methods of production classes or of the
 * virtual platform, so the product has no hooks for them.
 */
import { runToCompletion } from "../../src/base/steps.ts";
import { EtcdMember } from "../../src/server/etcd-member.ts";
import { LeaderLease } from "../../src/server/consensus/leader-lease.ts";
import { Applier } from "../../src/server/apply/applier.ts";
import { Lessor } from "../../src/lease/lessor.ts";
import { KeptRevisions } from "../../src/mvcc/index/kept-revisions.ts";
import { RowHasher } from "../../src/mvcc/hash.ts";
import { Store } from "../../src/mvcc/store.ts";
import { WatchHub } from "../../src/mvcc/watch/watch-hub.ts";
import { WatchStream } from "../../src/mvcc/watch/watch-stream.ts";
import { VirtualDisk } from "../../src/platform/virtual/index.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { Raft } from "../../src/raft/raft.ts";
import { Tracker } from "../../src/raft/tracker.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { NONE } from "../../src/wire/raft/types.ts";
import { wrap } from "../world/wrap.ts";
import { applyAheadMutations } from "./apply-ahead-mutations.ts";
import { clientMutations } from "./client-mutations.ts";
import { consensusMutations } from "./consensus-mutations.ts";
import { every, type Mutation, onConsistentIndex, onFiles, partitions, restarts } from "./mutation.ts";
import { backupMutations } from "./backup-mutations.ts";
import { failoverMutations } from "./failover-mutations.ts";
import { loadMutations } from "./load-mutations.ts";
import { lockMutations } from "./lock-mutations.ts";
import { orderMutations } from "./order-mutations.ts";
import { requestMutations } from "./request-mutations.ts";
import { spaceMutations } from "./space-mutations.ts";
import { stateMutations } from "./state-mutations.ts";

export const mutations = {
  "skip-fsync": {
    description: "fsync has no effect",
    hints: { faults: restarts },
    install: () =>
      wrap(VirtualDisk.prototype, "afterSync", function (this: VirtualDisk, afterSync) {
        return afterSync.call(this, () => undefined);
      }),
  },
  "ack-before-sync": {
    description: "the WAL reports entries as durable before their fsync",
    hints: { members: 1, faults: ["blackout", "slowDisk"], fills: false, pace: { meanMs: 700, longestMs: 1_500 } },
    install: () =>
      wrap(Wal.prototype, "save", function (this: Wal, save, hardState, entries, mustSync, done) {
        save.call(this, hardState, entries, mustSync, () => undefined);
        queueMicrotask(done);
      }),
  },
  "vote-not-durable": {
    description: "the vote is not written to the WAL, so a restart loses it",
    hints: {
      faults: ["kill", "kill", "badNetwork", "powerFailure"],
      flags: ["--pre-vote=false"],
      pace: { meanMs: 400, longestMs: 150 },
    },
    install: () =>
      wrap(Wal.prototype, "save", function (this: Wal, save, hardState, entries, mustSync, done) {
        save.call(this, hardState === undefined ? undefined : { ...hardState, vote: NONE }, entries, mustSync, done);
      }),
  },
  "forget-vote": {
    description: "a candidate forgets that it has voted for itself",
    hints: {
      faults: ["kill", "badNetwork", "moveLeader"],
      flags: ["--pre-vote=false"],
      pace: { meanMs: 1_500, longestMs: 3_000 },
    },
    install: () =>
      wrap(Raft.prototype, "becomeCandidate", function (this: Raft, becomeCandidate) {
        becomeCandidate.call(this);
        this.vote = NONE;
      }),
  },
  "vote-for-anybody": {
    description: "votes go to candidates whose log is behind",
    hints: { faults: ["isolate", "cut", "powerFailure", "kill"], flags: ["--pre-vote=false"] },
    install: () => wrap(RaftLog.prototype, "isUpToDate", () => true),
  },
  "commit-without-quorum": {
    description: "the leader commits an entry as soon as one member has it",
    hints: { faults: partitions },
    install: () =>
      wrap(Tracker.prototype, "committedIndex", function (this: Tracker) {
        return Math.max(...this.ordered.map(({ match }) => match));
      }),
  },
  "stale-read": {
    description: "linearizable reads are served without a ReadIndex",
    hints: { faults: partitions },
    install: () =>
      wrap(EtcdMember.prototype, "readIndex", (_readIndex, callback) => {
        callback(undefined);
      }),
  },
  "apply-twice": {
    description: "occasionally a put is applied twice",
    install: () => {
      const shouldTrigger = every(60);
      return wrap(Applier.prototype, "apply", function (this: Applier, apply, request, isProposer) {
        if (request.kind === "put" && shouldTrigger()) runToCompletion(apply.call(this, request, isProposer));
        return apply.call(this, request, isProposer);
      });
    },
  },
  "txn-ignores-compare": {
    description: "occasionally a transaction takes its first branch regardless of its comparisons",
    install: () => {
      const shouldTrigger = every(25);
      return wrap(Store.prototype, "applyTxn", function (this: Store, applyTxn, request, isProposer) {
        return applyTxn.call(this, shouldTrigger() ? { ...request, compare: [] } : request, isProposer);
      });
    },
  },
  "lost-event": {
    description: "occasionally a transaction's events are not delivered",
    install: () => {
      const shouldTrigger = every(80);
      return wrap(WatchHub.prototype, "onCommit", function (this: WatchHub, onCommit, main, changes) {
        if (!shouldTrigger()) onCommit.call(this, main, changes);
      });
    },
  },
  "duplicated-event": {
    description: "occasionally a transaction's events are delivered twice",
    install: () => {
      const shouldTrigger = every(80);
      return wrap(WatchStream.prototype, "deliver", function (this: WatchStream, deliver, watcher, revision, events) {
        if (shouldTrigger()) deliver.call(this, watcher, revision, events);
        deliver.call(this, watcher, revision, events);
      });
    },
  },
  "reordered-events": {
    description: "occasionally a transaction's events are delivered after those of the next",
    install: () => {
      const shouldTrigger = every(80);
      const held = new WeakMap<WatchStream, () => void>();
      return wrap(WatchStream.prototype, "deliver", function (this: WatchStream, deliver, watcher, revision, events) {
        const before = held.get(this);
        held.delete(this);
        if (before === undefined && Array.isArray(events) && shouldTrigger()) {
          held.set(this, () => deliver.call(this, watcher, revision, events));
          return;
        }
        deliver.call(this, watcher, revision, events);
        before?.();
      });
    },
  },
  "split-revision": {
    description: "the events of one transaction arrive in separate messages",
    install: () =>
      wrap(WatchStream.prototype, "deliver", function (this: WatchStream, deliver, watcher, revision, events) {
        if ("revision" in events) deliver.call(this, watcher, revision, events);
        else for (const event of events) deliver.call(this, watcher, revision, [event]);
      }),
  },
  "bookmark-ahead": {
    description: "bookmarks report a revision that is one too high",
    install: () =>
      wrap(WatchStream.prototype, "progress", function (this: WatchStream, progress, watcher) {
        const revision = progress.call(this, watcher);
        return revision === undefined ? undefined : revision + 1;
      }),
  },
  "header-ahead": {
    description: "a response that replays only a part of the history has the current revision in its header",
    hints: { backlog: true, fills: false },
    install: () =>
      wrap(WatchHub.prototype, "openStream", function (this: WatchHub, openStream, sink) {
        const deliver = sink.deliver.bind(sink);
        sink.deliver = (watcher, revision, events) =>
          deliver(watcher, watcher.state === "unsynced" ? this.currentRevision : revision, events);
        return openStream.call(this, sink);
      }),
  },
  "resume-skips": {
    description: "a watch that starts in the past misses its first revision",
    install: () =>
      wrap(WatchStream.prototype, "watch", function (this: WatchStream, watch, id, options) {
        const { startRevision } = options;
        return watch.call(this, id, { ...options, startRevision: startRevision > 0 ? startRevision + 1 : 0 });
      }),
  },
  "off-by-one-compaction": {
    description: "a compaction removes one revision more than requested",
    install: () =>
      wrap(Store.prototype, "compact", function (this: Store, compact, revision, whenDone) {
        compact.call(this, revision < this.currentRevision ? revision + 1 : revision, whenDone);
      }),
  },
  "compaction-drops-live": {
    description: "compactions delete rows that are still needed",
    install: () => {
      const shouldTrigger = every(7);
      return wrap(KeptRevisions.prototype, "has", function (this: KeptRevisions, has, main, sub) {
        return has.call(this, main, sub) && !shouldTrigger();
      });
    },
  },
  "dropped-tombstone": {
    description: "occasionally a deletion is not written to the database",
    hints: { faults: restarts },
    install: () => {
      const shouldTrigger = every(5);
      return wrap(Backend.prototype, "putRow", function (this: Backend, putRow, main, sub, tombstone, value) {
        if (!tombstone || !shouldTrigger()) putRow.call(this, main, sub, tombstone, value);
      });
    },
  },
  "wrong-hash": {
    description: "the hash of the data occasionally omits a row",
    hints: { faults: ["compareHashes"] },
    install: () => {
      const shouldTrigger = every(101);
      return wrap(RowHasher.prototype, "add", function (this: RowHasher, add, main, sub, isTombstone, value) {
        if (!shouldTrigger()) add.call(this, main, sub, isTombstone, value);
      });
    },
  },
  "index-ahead-of-data": {
    description: "the stored consistent index is one too high",
    hints: { faults: restarts },
    install: () => onConsistentIndex((index) => index + 1n),
  },
  "lost-page-write": {
    description: "occasionally a write to the database file does not happen",
    hints: { faults: restarts },
    install: () => {
      const shouldTrigger = every(25);
      return onFiles(/\/db$/, (file) => {
        const writeMany = file.writeMany.bind(file);
        file.writeMany = (sources, position) => (shouldTrigger() ? Promise.resolve() : writeMany(sources, position));
        const write = file.write.bind(file);
        file.write = (source, position) => (shouldTrigger() ? Promise.resolve() : write(source, position));
      });
    },
  },
  "snapshot-without-fsync": {
    description: "a database received from the leader is installed without an fsync",
    hints: {
      members: 3,
      faults: ["isolate", "failpoint"],
      flags: ["--snapshot-count=20", "--snapshot-catchup-entries=5"],
      // The power must fail before the database's next commit fsyncs the file, and a member rarely installs two snapshots in a row.
      failpoints: ["applyAfterOpenSnapshot", "raftAfterApplySnap", "raftAfterWALRelease"],
      failpointPassesMax: 0,
    },
    install: () =>
      onFiles(/\/tmp\d+$/, (file) => {
        file.sync = () => Promise.resolve();
      }),
  },
  "lease-expires-early": {
    description: "leases expire before their TTL",
    install: () => {
      const undos = [
        wrap(Lessor.prototype, "takeExpired", function (this: Lessor, takeExpired, nowMs, limit) {
          return takeExpired.call(this, nowMs + 1_500, limit);
        }),
        wrap(Lessor.prototype, "isExpired", function (this: Lessor, isExpired, id, nowMs) {
          return isExpired.call(this, id, nowMs + 1_500);
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
  "lease-never-expires": {
    description: "leases never expire",
    install: () => wrap(Lessor.prototype, "takeExpired", () => []),
  },
  "lease-trusts-old-leader": {
    description: "a former leader keeps renewing leases",
    disabledInvariant: "leader lease",
    hints: { faults: partitions },
    install: () => {
      const undoLeaderLease = wrap(LeaderLease.prototype, "isValid", () => true);
      const undoDemote = wrap(Lessor.prototype, "demote", () => undefined);
      return () => {
        undoDemote();
        undoLeaderLease();
      };
    },
  },
  "lease-forgets-key": {
    description: "occasionally a key is not attached to its lease",
    install: () => {
      const shouldTrigger = every(6);
      return wrap(Lessor.prototype, "attach", function (this: Lessor, attach, leaseId, item) {
        return shouldTrigger() ? true : attach.call(this, leaseId, item);
      });
    },
  },
  ...consensusMutations,
  ...spaceMutations,
  ...backupMutations,
  ...stateMutations,
  ...clientMutations,
  ...requestMutations,
  ...failoverMutations,
  ...loadMutations,
  ...lockMutations,
  ...orderMutations,
  ...applyAheadMutations,
} as const satisfies Record<string, Mutation>;

export type MutationName = keyof typeof mutations;

export function isMutation(name: string): name is MutationName {
  return name in mutations;
}
