/** Reads and follows the leader of an election: the contender with the lowest creation revision. */
import { holderQuery, type LockQueue } from "../lock-recipe.ts";
import { methods } from "../methods.ts";
import { checkOptions, rangeOf } from "./arguments.ts";
import { queueOf } from "./lock.ts";
import { repeatableRpc } from "./request.ts";
import { asText, decodeRange, type RangeResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Entry } from "./types.ts";
import { waitForChange } from "./wait-for-change.ts";

export async function leader(transport: Transport, name: string, options: CallOptions): Promise<Entry | undefined> {
  checkOptions(options);
  return (await readLeader(transport, queueOf(name), options)).entries[0];
}

export async function* observe(
  transport: Transport,
  name: string,
  options: Pick<CallOptions, "signal">,
): AsyncGenerator<Entry | undefined, void> {
  checkOptions(options, ["signal"]);
  const queue = queueOf(name);
  const { signal } = options;
  transport.closing.throwIfAborted();
  try {
    for (let yieldedRevision = -1; ;) {
      const { entries, lastKey, revision } = await readLeader(transport, queue, { signal, timeoutMs: Infinity });
      const current = entries.at(0);
      const modRevision = current?.modRevision ?? 0;
      if (modRevision !== yieldedRevision) yield current;
      yieldedRevision = modRevision;
      await waitForChange(transport, current === undefined ? queue : rangeOf(lastKey), revision, signal);
    }
  } catch (error) {
    // As with a watch, closing the client ends the iteration.
    if (!transport.closing.aborted) throw error;
  }
}

function readLeader(transport: Transport, queue: LockQueue, options: CallOptions): Promise<RangeResult<string>> {
  const rpc = repeatableRpc(methods.range, holderQuery(queue));
  return transport.call({ ...rpc, decode: (bytes) => decodeRange(bytes, asText) }, options);
}
