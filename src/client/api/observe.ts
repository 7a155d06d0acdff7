/** Reads and follows the leader of an election: the contender with the lowest creation revision. */
import { SortOrder, SortTarget } from "../../wire/hot/types.ts";
import { checkOptions, type KeyRange, rangeOf } from "./arguments.ts";
import { rangeRequest, rangeRpc } from "./kv-requests.ts";
import { contendersOf } from "./lock.ts";
import { asText, type RangeResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Entry } from "./types.ts";
import { waitForChange } from "./wait-for-change.ts";

export async function leader(transport: Transport, name: string, options: CallOptions): Promise<Entry | undefined> {
  checkOptions(options);
  return (await readLeader(transport, contendersOf(name), options)).entries[0];
}

export async function* observe(
  transport: Transport,
  name: string,
  options: Pick<CallOptions, "signal">,
): AsyncGenerator<Entry | undefined, void> {
  checkOptions(options, ["signal"]);
  const contenders = contendersOf(name);
  const { signal } = options;
  transport.closing.throwIfAborted();
  try {
    for (let yieldedRevision = -1; ;) {
      const { entries, lastKey, revision } = await readLeader(transport, contenders, { signal, timeoutMs: Infinity });
      const current = entries.at(0);
      const modRevision = current?.modRevision ?? 0;
      if (modRevision !== yieldedRevision) yield current;
      yieldedRevision = modRevision;
      await waitForChange(transport, current === undefined ? contenders : rangeOf(lastKey), revision, signal);
    }
  } catch (error) {
    // As with a watch, closing the client ends the iteration.
    if (!transport.closing.aborted) throw error;
  }
}

function readLeader(transport: Transport, contenders: KeyRange, options: CallOptions): Promise<RangeResult<string>> {
  const request = rangeRequest(contenders, { sortTarget: SortTarget.Create, sortOrder: SortOrder.Ascend, limit: 1 });
  return transport.call(rangeRpc(request, asText), options);
}
