/**
 * Records the changes of the wait queues of locks and elections when the first member applies them. No response shows
 * these writes, so they are also added to the client history, where they explain their revisions.
 */
import { WatchHub } from "../../src/mvcc/watch/watch-hub.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { EntryApplier } from "../../src/server/apply/entry-applier.ts";
import { decodeEntryRequest } from "../../src/server/apply/entry-request.ts";
import { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import type { Operation, Pair } from "../history/history.ts";
import { queueKeyPrefix, type Waiter } from "../history/lock-history.ts";
import { toPair, toText } from "../history/messages.ts";
import type { ProposalObserver } from "./observe-proposals.ts";
import { type Undo, wrap } from "./wrap.ts";

const client = 904;

export interface WaitQueueParts {
  readonly operations: Operation[];
  readonly waiters: Waiter[];
  readonly proposals: Pick<ProposalObserver, "isLate">;
  readonly now: () => number;
}

/** @returns a function that ends the observation. */
export function observeWaitQueues({ operations, waiters, proposals, now }: WaitQueueParts): Undo {
  /** By entry data. */
  const proposedMs = new Map<string, number>();
  /** The data of the entry whose step is running. Members take turns between steps. */
  let applying: Uint8Array | undefined;
  let newestRevision = 0;

  const record = (data: Uint8Array, kind: "put" | "delete", revision: number, pair: Pair): void => {
    const { key, value, lease } = pair;
    const at = now();
    const isRevocation = decodeEntryRequest(data).kind === "leaseRevoke";
    if (kind === "delete") {
      const position = waiters.findLastIndex((waiter) => waiter.key === key);
      const cause = isRevocation ? "lease" : proposals.isLate(data) ? "ended call" : "live call";
      if (position >= 0) waiters[position] = { ...waiters[position], deleted: { revision, at, cause } };
    } else if (pair.version === 1) waiters.push({ key, created: { revision, at } });
    if (isRevocation) return;
    operations.push({
      client,
      request: kind === "put" ? { kind, key, value, lease } : { kind, key },
      call: proposedMs.get(toText(data)) ?? 0,
      return: at,
      outcome: { kind: "ok", result: kind === "put" ? { kind, revision } : { kind, revision, deleted: 1 } },
      endpoint: "a member",
    });
  };

  const undos = [
    wrap(RawNode.prototype, "proposeBatch", function (this: RawNode, proposeBatch, entries, ...rest) {
      for (const text of entries.map(toText)) {
        if (text.includes(queueKeyPrefix) && !proposedMs.has(text)) proposedMs.set(text, now());
      }
      proposeBatch.call(this, entries, ...rest);
    }),
    wrap(EntryApplier.prototype, "apply", function (this: EntryApplier, apply, entry) {
      const steps = apply.call(this, entry);
      const next = steps.next.bind(steps);
      steps.next = () => {
        applying = entry.data;
        try {
          return next();
        } finally {
          applying = undefined;
        }
      };
      return steps;
    }),
    wrap(WatchHub.prototype, "onCommit", function (this: WatchHub, onCommit, main, changes) {
      if (main > newestRevision && applying !== undefined) {
        newestRevision = main;
        for (const { kind, key, kv } of changes ?? []) {
          if (toText(key).startsWith(queueKeyPrefix)) record(applying, kind, main, toPair(KeyValue.decode(kv)));
        }
      }
      onCommit.call(this, main, changes);
    }),
  ];
  return () => undos.forEach((undo) => undo());
}
