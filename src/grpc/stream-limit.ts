/** Bounds the number of open streams of a server. Each uses memory even if its client sends and reads nothing. */
import type { Steps, WorkMeter } from "../base/steps.ts";
import type { ClientBudget } from "../client-budget/client-budget.ts";
import { holderUnits } from "../client-budget/holder.ts";
import type { Http2Stream } from "../http2/stream.ts";
import { ServerCall } from "./server-call.ts";
import type { ServerConnection } from "./server-connection.ts";

/** Approximate memory of an open stream and its call. */
const streamBytes = 2048;

/**
 * Evicts the streams above the limit, from the connections whose stream count exceeds a common level: first the streams
 * that have sent no request, then the newest, down to that level. Meanwhile, connections at or above the average cannot
 * open streams.
 */
export function* limitStreams(all: Iterable<ServerConnection>, budget: ClientBudget, meter: WorkMeter): Steps<void> {
  const connections = [...all].filter(({ session }) => !session.closing);
  const count = connections.reduce((sum, { session }) => sum + session.streamCount, 0);
  let excess = count - budget.baseBytes / streamBytes;
  if (excess <= 0) return;
  connections.sort((a, b) => b.session.streamCount - a.session.streamCount);
  for (const connection of connections) {
    connection.refusesStreams = connection.session.streamCount >= count / connections.length;
  }
  for (const sparesRequests of [true, false]) {
    const counts = connections.map(({ session }) => session.streamCount);
    const level = levelFor(counts, excess);
    const kept = sparesRequests ? 0 : level;
    for (const { session } of connections) {
      const streams = excess > 0 && session.streamCount > level ? session.streams.open.all().reverse() : [];
      for (let index = 0; index < streams.length - kept && excess > 0; index++) {
        const stream = streams[index];
        const isEvicted = !stream.closed && !(sparesRequests && hasRequest(stream));
        if (isEvicted) budget.evict(stream, "streams");
        excess -= Number(isEvicted);
        if (meter.spend(isEvicted ? holderUnits : 1 / 4)) yield;
      }
    }
  }
  for (const connection of connections) connection.refusesStreams = false;
}

/** The highest level such that capping every count at it removes at least `excess` streams. */
function levelFor(counts: number[], excess: number): number {
  counts.sort((a, b) => b - a);
  let sum = 0;
  for (const [at, count] of counts.entries()) {
    sum += count;
    const level = Math.floor((sum - excess) / (at + 1));
    if (level >= (counts[at + 1] ?? 0)) return level;
  }
  return 0;
}

function hasRequest(stream: Http2Stream): boolean {
  return stream instanceof ServerCall ? stream.receivedMessages > 0 : stream.receivedEnd;
}
