/** Reads and follows the leader of an election: the contender with the lowest creation revision. */
import { holderQuery, type LockQueue } from "../lock-recipe.ts";
import { methods } from "../methods.ts";
import { forwardAbort } from "./abort-listeners.ts";
import { checkOptions, rangeOf } from "./arguments.ts";
import { queueOf, type Scope } from "./lock.ts";
import { repeatableRpc } from "./request.ts";
import { decodeRange, type RangeResult } from "./responses.ts";
import type { CallOptions, Entry } from "./types.ts";
import { waitForChange } from "./wait-for-change.ts";

const returned = Symbol("the iteration has ended");

export async function leader(scope: Scope, name: string, options: CallOptions): Promise<Entry | undefined> {
  checkOptions(options);
  return (await readLeader(scope, queueOf(scope, name), options)).entries[0];
}

export function observe(
  scope: Scope,
  name: string,
  options: Pick<CallOptions, "signal">,
): AsyncGenerator<Entry | undefined, void> {
  const controller = new AbortController();
  const states = followLeader(scope, name, options, controller);
  // A generator would run `return` only after the pending `next`.
  const end = states.return.bind(states);
  states.return = (value) => {
    controller.abort(returned);
    return end(value);
  };
  return states;
}

async function* followLeader(
  scope: Scope,
  name: string,
  options: Pick<CallOptions, "signal">,
  controller: AbortController,
): AsyncGenerator<Entry | undefined, void> {
  checkOptions(options, ["signal"]);
  const queue = queueOf(scope, name);
  const { transport } = scope;
  const { signal } = controller;
  transport.closing.throwIfAborted();
  const unlink = forwardAbort(options.signal, controller);
  try {
    for (let yieldedRevision = -1; ;) {
      const { entries, lastKey, revision } = await readLeader(scope, queue, { signal, timeoutMs: Infinity });
      const current = entries.at(0);
      const modRevision = current?.modRevision ?? 0;
      if (modRevision !== yieldedRevision) yield current;
      yieldedRevision = modRevision;
      await waitForChange(transport, current === undefined ? queue : rangeOf(lastKey), revision, signal);
    }
  } catch (error) {
    // As with a watch, closing the client ends the iteration.
    if (!transport.closing.aborted && error !== returned) throw error;
  } finally {
    unlink();
  }
}

function readLeader(scope: Scope, queue: LockQueue, options: CallOptions): Promise<RangeResult<string>> {
  const rpc = repeatableRpc(methods.range, holderQuery(queue));
  return scope.transport.call({ ...rpc, decode: (bytes) => decodeRange(bytes, scope.keyspace) }, options);
}
