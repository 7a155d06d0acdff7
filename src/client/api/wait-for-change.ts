import type { KeyRange } from "./arguments.ts";
import { CompactedError, RestoredError } from "./errors.ts";
import { closedError } from "./failures.ts";
import { rawKeyspace } from "./keyspace.ts";
import type { Transport } from "./transport.ts";
import { Watcher } from "./watcher.ts";

/** Waits for the first change in `range` after `revision`. After a compaction or a restore it is unknown whether there was one. */
export async function waitForChange(
  transport: Transport,
  range: KeyRange,
  revision: number,
  signal: AbortSignal | undefined,
): Promise<"put" | "delete" | "unknown"> {
  signal?.throwIfAborted();
  transport.closing.throwIfAborted();
  const start = { fromRevision: revision + 1, seen: { revision, clusterId: 0n }, isAnchored: false };
  const options = { ...start, range, previous: false, filters: [], signal, keyspace: rawKeyspace };
  try {
    for await (const { type } of new Watcher(transport, options)) return type;
  } catch (error) {
    const isHistoryLost = error instanceof CompactedError || error instanceof RestoredError;
    if (isHistoryLost && signal?.aborted !== true) return "unknown";
    throw error;
  }
  throw closedError();
}
