/**
 * Buffers proposals forwarded by a peer while this member has no leader or is transferring leadership. A leader is
 * likely to be known soon, and dropping the proposal would make the client wait for its full timeout. etcd also buffers
 * in the first case, because its Raft node takes no proposals without a leader, but drops proposals during a transfer.
 * They also wait here while the leader's log backlog is full.
 *
 * An upstream follower forwards a burst of any size. The leader cannot pause that stream, because the acknowledgements that free
 * the backlog follow the proposals on it. Each peer has a queue, so that its burst does not delay the others.
 *
 * The proposals of a lagging follower are released at the pace of its acknowledgements. Its clients wait for it to apply them in
 * any case, and would get no response if its own burst made it need a snapshot. That ends when it has acknowledged nothing for half the
 * request timeout. A proposal that was held for all of it is dropped, because it could overwrite what its client has written since.
 */
import { assert } from "../../base/assert.ts";
import { payloadSize } from "../../raft/entries.ts";
import type { Message } from "../../wire/raft/types.ts";

/** The memory of a message or an entry besides its data. */
const entryOverheadBytes = 256;
/** Released from one peer before the next has its turn. */
const turnBytes = 2 << 20;
/** Released for each acknowledgement of a lagging follower. The last proposal may exceed it. */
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

interface Queue {
  /** Never empty. */
  readonly messages: { readonly message: Message; readonly heldMs: number }[];
  /** The peer's `laggingMatch` at the last release, or when the queue was created. */
  match: number | undefined;
  /** When `match` last changed. */
  matchMs: number;
}

export class HeldProposals {
  /** By proposer, the least recently served first. */
  readonly #queues = new Map<bigint, Queue>();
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
    const { memoryBytesMax, laggingMatch, now, onFull } = this.#parts;
    this.#hasDropped &&= this.#bytes > 0;
    if (this.#bytes >= memoryBytesMax) {
      if (!this.#hasDropped) onFull(message.from);
      this.#hasDropped = true;
      return false;
    }
    const queue = this.#queues.get(message.from) ?? { messages: [], match: laggingMatch(message.from), matchMs: now() };
    this.#queues.set(message.from, queue);
    queue.messages.push({ message, heldMs: now() });
    this.#bytes += memoryOf(message);
    return true;
  }

  /** Removes and returns the oldest proposals of the next peer, until their memory reaches `bytesMax`. */
  take(bytesMax: number): Message[] {
    const next = this.#nextReady();
    if (next === undefined) return [];
    const [peerId, queue] = next;
    const match = this.#parts.laggingMatch(peerId);
    if (match !== queue.match) queue.matchMs = this.#parts.now();
    queue.match = match;
    const takenBytesMax = Math.min(bytesMax, queue.match === undefined ? turnBytes : pacedBytes);
    let [count, bytes] = [0, 0];
    while (count < queue.messages.length && bytes < takenBytesMax) bytes += memoryOf(queue.messages[count++].message);
    const messages = queue.messages.splice(0, count);
    this.#bytes -= bytes;
    this.#queues.delete(peerId);
    if (queue.messages.length > 0) this.#queues.set(peerId, queue);
    assert(this.#queues.size > 0 || this.#bytes === 0, "without held proposals, their account holds zero bytes");
    const expiredMs = this.#parts.now() - this.#parts.timeoutMs;
    return messages.filter(({ heldMs }) => heldMs > expiredMs).map(({ message }) => message);
  }

  #nextReady(): [bigint, Queue] | undefined {
    const { laggingMatch, now, timeoutMs } = this.#parts;
    return [...this.#queues].find(
      ([peerId, { match, matchMs }]) =>
        match === undefined || match !== laggingMatch(peerId) || now() - matchMs >= timeoutMs / 2,
    );
  }
}

function memoryOf({ entries }: Message): number {
  return payloadSize(entries) + (entries.length + 1) * entryOverheadBytes;
}
