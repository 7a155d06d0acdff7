/**
 * Buffers proposals forwarded by a peer while this member has no leader or is transferring leadership. A leader is
 * likely to be known soon, and dropping the proposal would make the client wait for its full timeout. etcd also buffers
 * in the first case, because its Raft node takes no proposals without a leader, but drops proposals during a transfer.
 * They also wait here while the leader's log backlog is full.
 *
 * An upstream follower forwards a burst of any size. The leader cannot pause that stream, because the acknowledgements that free
 * the backlog follow the proposals on it. Each peer has a queue, so that its burst does not delay the others.
 *
 * The burst of a lagging upstream follower is released at the pace of its acknowledgements. Its clients would get no response if that
 * burst made it need a snapshot. Nothing else is paced, because a held proposal cannot be cancelled, and may undo what its client has
 * done since. Pacing therefore ends when the follower has acknowledged nothing for half the request timeout, and a proposal that was
 * held for all of it is dropped. A follower that binds its proposals to a term limits them in its own queue.
 */
import { assert } from "../../base/assert.ts";
import { payloadSize } from "../../raft/entries.ts";
import type { Message } from "../../wire/raft/types.ts";

/** The memory of a message or an entry besides its data. */
const entryOverheadBytes = 256;
/** Released from one peer before the next has its turn. */
const turnBytes = 2 << 20;
/** Released between two acknowledgements of a lagging follower. The last proposal may exceed it. */
const pacedBytes = 512 << 10;

export interface HeldProposalsParts {
  readonly memoryBytesMax: number;
  readonly timeoutMs: number;
  /** Monotonic time. */
  readonly now: () => number;
  /** Called for the first proposal that does not fit, and again once the buffer has been empty. */
  readonly onFull: (peerId: bigint) => void;
  /** @see RawNode.laggingMatch */
  readonly laggingMatch: (peerId: bigint) => number | undefined;
}

/** Never empty. */
type Queue = { readonly message: Message; readonly heldMs: number }[];

/** What was released for a lagging follower since its `laggingMatch` last changed. */
interface Pace {
  readonly match: number;
  readonly sinceMs: number;
  releasedBytes: number;
}

export class HeldProposals {
  /** By proposer, the least recently served first. */
  readonly #queues = new Map<bigint, Queue>();
  readonly #paces = new Map<bigint, Pace>();
  readonly #parts: HeldProposalsParts;
  #bytes = 0;
  #hasDropped = false;

  constructor(parts: HeldProposalsParts) {
    this.#parts = parts;
  }

  /** Whether {@link take} can make progress. */
  get isReady(): boolean {
    return this.#queues.size > 0 && this.#nextReady() !== undefined;
  }

  /** Whether a proposal from this peer must be held even if Raft accepts proposals. */
  mustHold(peerId: bigint): boolean {
    return this.#queues.has(peerId) || this.isReady || this.#parts.laggingMatch(peerId) !== undefined;
  }

  /** Takes ownership of the message. @returns false if the buffer is full and the proposal is dropped. */
  hold(message: Message): boolean {
    const { memoryBytesMax, now, onFull } = this.#parts;
    this.#hasDropped &&= this.#bytes > 0;
    if (this.#bytes >= memoryBytesMax) {
      if (!this.#hasDropped) onFull(message.from);
      this.#hasDropped = true;
      return false;
    }
    const queue = this.#queues.get(message.from) ?? [];
    this.#queues.set(message.from, queue);
    queue.push({ message, heldMs: now() });
    this.#bytes += memoryOf(message);
    return true;
  }

  /** Removes and returns the oldest proposals of the next peer, until their memory reaches `bytesMax`. */
  take(bytesMax: number): Message[] {
    const next = this.#nextReady();
    if (next === undefined) return [];
    const [peerId, queue] = next;
    const pace = this.#paceOf(peerId, queue);
    const takenBytesMax = Math.min(bytesMax, pace === undefined ? turnBytes : pacedBytes - pace.releasedBytes);
    let [count, bytes] = [0, 0];
    while (count < queue.length && bytes < takenBytesMax) bytes += memoryOf(queue[count++].message);
    const messages = queue.splice(0, count);
    if (pace !== undefined) pace.releasedBytes += bytes;
    this.#bytes -= bytes;
    this.#queues.delete(peerId);
    if (queue.length > 0) this.#queues.set(peerId, queue);
    assert(this.#queues.size > 0 || this.#bytes === 0, "without held proposals, their account holds zero bytes");
    const expiredMs = this.#parts.now() - this.#parts.timeoutMs;
    return messages.filter(({ heldMs }) => heldMs > expiredMs).map(({ message }) => message);
  }

  #nextReady(): [bigint, Queue] | undefined {
    return [...this.#queues].find(([peerId, queue]) => (this.#paceOf(peerId, queue)?.releasedBytes ?? 0) < pacedBytes);
  }

  /** @returns undefined if the queue is not paced. */
  #paceOf(peerId: bigint, [{ message }]: Queue): Pace | undefined {
    const { laggingMatch, now, timeoutMs } = this.#parts;
    const match = message.term === 0 ? laggingMatch(peerId) : undefined;
    if (match === undefined) return undefined;
    let pace = this.#paces.get(peerId);
    if (pace?.match !== match) this.#paces.set(peerId, (pace = { match, sinceMs: now(), releasedBytes: 0 }));
    return now() - pace.sinceMs < timeoutMs / 2 ? pace : undefined;
  }
}

function memoryOf({ entries }: Message): number {
  return payloadSize(entries) + (entries.length + 1) * entryOverheadBytes;
}
