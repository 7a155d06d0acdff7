/** The type of a mutation, which is a deliberate bug that the checkers must catch, and shared helpers. */
import type { DiskFile } from "../../src/platform/disk.ts";
import { VirtualDisk } from "../../src/platform/virtual/index.ts";
import { SequenceTable } from "../../src/server/consensus/sequence-table.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { buckets } from "../../src/storage/backend/bucket.ts";
import { metaKeys } from "../../src/storage/backend/schema.ts";
import type { OptionalInvariant } from "../checkers/raft-invariants.ts";
import type { ClusterFaultKind } from "../plan/cluster-faults.ts";
import type { LoadOptions } from "../plan/draw-load.ts";
import type { DrawOptions } from "../plan/draw.ts";
import { type Undo, wrap } from "../world/wrap.ts";

export type PlanHints = Partial<Omit<DrawOptions, "seed" | "minutes">>;

export interface Mutation {
  readonly description: string;
  install(): Undo;
  /** Plan options that trigger the bug often enough. */
  readonly hints?: PlanHints;
  /** The bug needs a plan with a steady load, which these options replace the hints for. */
  readonly load?: Partial<Omit<LoadOptions, "seed" | "minutes">>;
  /** Disabled, so that the mutation shows that the clients detect the bug too. */
  readonly disabledInvariant?: OptionalInvariant;
}

export const restarts: readonly ClusterFaultKind[] = ["powerFailure", "powerFailureAtWrite", "blackout", "kill"];
export const partitions: readonly ClusterFaultKind[] = ["isolate", "cut", "pause", "moveLeader", "kill"];

/** True every `period`-th time. */
export function every(period: number): () => boolean {
  let count = 0;
  return () => ++count % period === 0;
}

/** Calls `change` on every file that is opened for writing and matches `path`. */
export function onFiles(path: RegExp, change: (file: DiskFile) => void): Undo {
  return wrap(VirtualDisk.prototype, "open", function (this: VirtualDisk, open, name, mode, permissions) {
    const file = open.call(this, name, mode, permissions);
    if (mode !== "read" && path.test(name)) change(file);
    return file;
  });
}

/** Runs `action`, and replaces each pending proposal that it looks up by its sequence. */
export function withLookup<Result>(replace: (pending: object) => object | undefined, action: () => Result): Result {
  const unwrap = wrap(SequenceTable.prototype, "get", function (this: SequenceTable<object>, get, sequence) {
    const pending: unknown = get.call(this, sequence);
    return typeof pending === "object" && pending !== null ? replace(pending) : undefined;
  });
  try {
    return action();
  } finally {
    unwrap();
  }
}

/** Changes the consistent index that is written to the database. */
export function onConsistentIndex(change: (index: bigint) => bigint): Undo {
  return wrap(Backend.prototype, "put", function (this: Backend, put, bucket, key, value) {
    if (bucket !== buckets.meta || Buffer.compare(key, metaKeys.consistentIndex) !== 0) {
      put.call(this, bucket, key, value);
      return;
    }
    const other = Buffer.alloc(8);
    other.writeBigUInt64BE(change(Buffer.from(value).readBigUInt64BE()));
    put.call(this, bucket, key, other);
  });
}
