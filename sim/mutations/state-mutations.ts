/** Bugs in the replicated state and its storage: database, WAL, leases and watch history. */
import { Core } from "../../src/mvcc/core.ts";
import { Lessor } from "../../src/lease/lessor.ts";
import { Store } from "../../src/mvcc/store.ts";
import { WatchHub } from "../../src/mvcc/watch/watch-hub.ts";
import { SurvivingLog } from "../../src/server/bootstrap/force-new-cluster.ts";
import { Freelist } from "../../src/storage/bbolt/freelist.ts";
import { PageCache } from "../../src/storage/bbolt/page-cache.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { buckets } from "../../src/storage/backend/bucket.ts";
import { StagedFile } from "../../src/storage/bbolt/staged-file.ts";
import { wrap } from "../world/wrap.ts";
import { every, type Mutation, onConsistentIndex, restarts } from "./mutation.ts";

const slicedApplies = { faults: ["slicedApply"], pace: { meanMs: 400, longestMs: 2_000 } } as const;

export const stateMutations = {
  "revision-in-32-bits": {
    description: "a row is stored under the low 32 bits of its revision",
    hints: { faults: ["kill"], old: true },
    install: () =>
      wrap(Backend.prototype, "putRow", function (this: Backend, putRow, main, ...rest) {
        return putRow.call(this, main >>> 0, ...rest);
      }),
  },
  "commit-inside-entry": {
    description: "the backend commits while an entry is partly applied",
    hints: slicedApplies,
    install: () => wrap(Backend.prototype, "pauseCommits", () => undefined),
  },
  "read-inside-entry": {
    description: "a range sees the changes of an entry that is partly applied",
    hints: slicedApplies,
    install: () =>
      wrap(Core.prototype, "readableRevision", function (this: Core, readable, requested, current) {
        const isInEntry = (this.rows.lastRow()?.main ?? 0) > current;
        return requested <= 0 && isInEntry ? current + 1 : readable.call(this, requested, current);
      }),
  },
  "index-behind-data": {
    description: "the stored consistent index is one too low",
    hints: { faults: restarts },
    install: () => onConsistentIndex((index) => (index > 1n ? index - 1n : index)),
  },
  "defrag-loses-writes": {
    description: "writes during a defragmentation do not reach the new file",
    hints: { faults: ["defragment", "slowDisk", "compareHashes"], pace: { meanMs: 300, longestMs: 2_000 } },
    install: () =>
      wrap(Backend.prototype, "putRow", function (this: Backend, putRow, main, sub, tombstone, value) {
        if (!this.isDefragmenting) putRow.call(this, main, sub, tombstone, value);
      }),
  },
  "page-reused-at-once": {
    description: "pages of the last commit are overwritten before the next commit is durable",
    hints: { faults: restarts },
    install: () =>
      wrap(Freelist.prototype, "free", function (this: Freelist, free, id, count, txid) {
        const isValid = free.call(this, id, count, txid);
        this.releasePending();
        return isValid;
      }),
  },
  "stale-staged-read": {
    description: "bytes that were read before a page was written again are still served",
    hints: { scarceMemory: true, faults: ["compact", "compareHashes"] },
    install: () => wrap(StagedFile.prototype, "discard", () => undefined),
  },
  "stale-page": {
    description: "the page cache still serves the old contents of a rewritten page",
    hints: { faults: ["compact", "kill", "compareHashes"] },
    install: () => {
      const undos = [
        wrap(PageCache.prototype, "remove", () => undefined),
        wrap(PageCache.prototype, "add", function (this: PageCache, add, page) {
          if (this.get(page.id) === undefined) add.call(this, page);
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
  "lost-transaction-part": {
    description: "occasionally the last operation of a transaction is left out",
    install: () => {
      const shouldTrigger = every(25);
      return wrap(Store.prototype, "applyTxn", function (this: Store, applyTxn, request, isProposer) {
        const { success } = request;
        const less = shouldTrigger() && success.length > 1 ? { ...request, success: success.slice(0, -1) } : request;
        return applyTxn.call(this, less, isProposer);
      });
    },
  },
  "remembered-hash-for-now": {
    description: "HashKV of the current revision returns the hash stored by a compaction at that revision",
    install: () =>
      wrap(Store.prototype, "hashKv", function (this: Store, hashKv, revision) {
        return hashKv.call(this, revision === 0 ? this.currentRevision : revision);
      }),
  },
  "forced-cluster-drops-tail": {
    description: "--force-new-cluster drops the entries that it does not know to be committed",
    install: () =>
      wrap(SurvivingLog.prototype, "kept", function (this: SurvivingLog, kept) {
        return kept.call(this).filter(({ index }) => index <= this.committed);
      }),
  },
  "compaction-forgotten": {
    description: "the compacted revision is not persisted",
    hints: { faults: ["compact", "kill", "stop", "compareHashes"] },
    install: () =>
      wrap(Backend.prototype, "put", function (this: Backend, put, bucket, key, value) {
        const name = Buffer.from(key).toString("latin1");
        if (bucket === buckets.meta && name.endsWith("CompactRev")) return;
        put.call(this, bucket, key, value);
      }),
  },
  "lease-takes-other-key": {
    description: "occasionally a key that was overwritten without its lease is still deleted with the lease",
    install: () => {
      const shouldTrigger = every(4);
      return wrap(Lessor.prototype, "detach", function (this: Lessor, detach, leaseId, item) {
        return shouldTrigger() ? true : detach.call(this, leaseId, item);
      });
    },
  },
  "keep-alive-in-vain": {
    description: "keep-alives do not extend a lease",
    install: () =>
      wrap(Lessor.prototype, "renew", function (this: Lessor, renew, id, nowMs) {
        return this.isExpired(id, nowMs) ? "expired" : (this.lookup(id) ?? renew.call(this, id, nowMs));
      }),
  },
  "lease-not-renewed-by-leader": {
    description: "a new leader does not restore the full TTL of leases",
    hints: { faults: ["moveLeader", "kill", "stop"], pace: { meanMs: 1_500, longestMs: 1_500 } },
    install: () =>
      wrap(Lessor.prototype, "promote", function (this: Lessor, promote, _extendMs, nowMs) {
        promote.call(this, -1_500, nowMs);
      }),
  },
  "wrong-previous": {
    description: "events carry an older version as the previous value",
    install: () =>
      wrap(Store.prototype, "keyValueAt", function (this: Store, keyValueAt, key, revision) {
        return keyValueAt.call(this, key, Math.max(1, revision - 3));
      }),
  },
  "watch-gap-after-snapshot": {
    description: "watchers on a member that installs a snapshot miss the revisions that it covers",
    hints: {
      faults: ["isolate", "pause", "cut"],
      flags: ["--snapshot-count=20", "--snapshot-catchup-entries=5"],
      pace: { meanMs: 900, longestMs: 1_400 },
    },
    install: () => wrap(WatchHub.prototype, "resync", () => undefined),
  },
} as const satisfies Record<string, Mutation>;
