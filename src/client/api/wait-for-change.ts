import type { KeyRange } from "./arguments.ts";
import { CompactedError } from "./errors.ts";
import { closedError } from "./failures.ts";
import { asBytes } from "./responses.ts";
import type { Transport } from "./transport.ts";
import { Watcher } from "./watcher.ts";

/** Waits for the first change in `range` after `revision`. After a compaction it is unknown whether there was one. */
export async function waitForChange(
  transport: Transport,
  range: KeyRange,
  revision: number,
  signal: AbortSignal | undefined,
): Promise<"put" | "delete" | "compacted"> {
  signal?.throwIfAborted();
  transport.closing.throwIfAborted();
  const options = { range, fromRevision: revision + 1, previous: false, signal, decoding: asBytes };
  try {
    for await (const { type } of new Watcher(transport, options)) return type;
  } catch (error) {
    if (error instanceof CompactedError && signal?.aborted !== true) return "compacted";
    throw error;
  }
  throw closedError();
}
