/**
 * Buffers proposals forwarded by a peer while this member has no leader or is transferring leadership. A leader is
 * likely to be known soon, and dropping the proposal would make the client wait for its full timeout. etcd also buffers
 * in the first case, because its Raft node takes no proposals without a leader, but drops proposals during a transfer.
 * They also wait here while the leader's log backlog is full.
 *
 * An upstream follower forwards a burst of any size. The leader cannot pause that stream, because the acknowledgements that free
 * the backlog follow the proposals on it. Therefore each peer has a queue, whose middle can wait on disk:
 *
 *     take ◄── the first batches, in memory ◄── batches in temporary files ◄── the batch being filled ◄── hold
 *
 * The proposals of a lagging follower are released at the pace of its acknowledgements. Its clients wait for it to apply them in
 * any case, and would get no response if its own burst made it need a snapshot.
 */
import { assert } from "../../base/assert.ts";
import { payloadSize } from "../../raft/entries.ts";
import type { Message } from "../../wire/raft/types.ts";
import { ProposalBatch, type ProposalBatchParts } from "./proposal-batch.ts";

/** The size of the per-peer proposal buffer in etcd's transport. */
const heldMax = 4_096;
/** Limit on one peer's entry data, in memory and on disk together. */
const heldBytesMax = 512 << 20;
/** The size of a batch, as a fraction of the memory limit. */
const batchShare = 1 / 24;
/** Batches move to disk above this fraction of the memory limit. The rest is for the batches that are being written. */
const spillShare = 1 / 3;
/** The batches of each queue that are kept in memory. */
const frontBatches = 2;
/** Released for each acknowledgement of a lagging follower. The last proposal may exceed it. */
const pacedBytes = 512 << 10;

export interface HeldProposalsParts extends ProposalBatchParts {
  readonly memoryBytesMax: number;
  /** @see RawNode.laggingMatch */
  readonly laggingMatch: (peerId: bigint) => number | undefined;
}

interface Queue {
  /** Never empty. */
  readonly batches: ProposalBatch[];
  /** The peer's `laggingMatch` at the last release, or when the queue was created. */
  match: number | undefined;
}

export class HeldProposals {
  /** By proposer, the least recently served first. */
  readonly #queues = new Map<bigint, Queue>();
  readonly #parts: HeldProposalsParts;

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
    const { memoryBytesMax, laggingMatch } = this.#parts;
    const queue = this.#queues.get(message.from) ?? { batches: [], match: laggingMatch(message.from) };
    const { batches } = queue;
    const memoryBytes = this.#memoryBytes();
    if (memoryBytes >= memoryBytesMax || isFull(queue)) return false;
    this.#queues.set(message.from, queue);
    let last = batches.at(-1);
    if (last === undefined || last.bytes >= memoryBytesMax * batchShare) {
      if (batches.length > frontBatches && memoryBytes > memoryBytesMax * spillShare) last?.spill();
      last = new ProposalBatch(this.#parts);
      batches.push(last);
    }
    last.push(message);
    return true;
  }

  /** Removes and returns the oldest proposals of the next peer, until their data reaches `bytesMax`. */
  take(bytesMax: number): Message[] {
    const next = this.#nextReady();
    if (next === undefined) return [];
    const [peerId, queue] = next;
    queue.match = this.#parts.laggingMatch(peerId);
    const messages = takeFrom(queue, queue.match === undefined ? bytesMax : Math.min(bytesMax, pacedBytes));
    this.#queues.delete(peerId);
    if (queue.batches.length > 0) this.#queues.set(peerId, queue);
    return messages;
  }

  clear(): void {
    for (const { batches } of this.#queues.values()) for (const batch of batches) batch.discard();
    this.#queues.clear();
  }

  #nextReady(): [bigint, Queue] | undefined {
    return [...this.#queues].find(
      ([peerId, { batches, match }]) =>
        batches[0].isInMemory && (match === undefined || match !== this.#parts.laggingMatch(peerId)),
    );
  }

  #memoryBytes(): number {
    let bytes = 0;
    for (const { batches } of this.#queues.values())
      for (const batch of batches) if (batch.isInMemory) bytes += batch.bytes;
    return bytes;
  }
}

function isFull({ batches }: Queue): boolean {
  let [count, bytes] = [0, 0];
  for (const batch of batches) {
    count += batch.messages.length;
    bytes += batch.bytes;
  }
  return count >= heldMax || bytes >= heldBytesMax;
}

/** Takes from the first batch only, so that the peers alternate. */
function takeFrom({ batches }: Queue, bytesMax: number): Message[] {
  const [batch] = batches;
  let [count, bytes] = [0, 0];
  while (count < batch.messages.length && bytes < bytesMax) bytes += payloadSize(batch.messages[count++].entries);
  batch.bytes -= bytes;
  if (count === batch.messages.length) {
    assert(batch.bytes === 0, "an empty batch of proposals holds no bytes");
    batches.shift();
    batches.at(frontBatches - 1)?.load();
  }
  return batch.messages.splice(0, count);
}
