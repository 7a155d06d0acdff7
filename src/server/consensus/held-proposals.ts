/**
 * Buffers proposals forwarded by a peer while this member has no leader or is transferring leadership. A leader is
 * likely to be known soon, and dropping the proposal would make the client wait for its full timeout. etcd also buffers
 * in the first case, because its Raft node takes no proposals without a leader, but drops proposals during a transfer.
 * They also wait here while the leader's log backlog is full.
 */
import type { Message } from "../../wire/raft/types.ts";

/** The size of the per-peer proposal buffer in etcd's transport. */
const heldMax = 4_096;
/** Limit on buffered entry data. One proposal can exceed 1.5 MiB. */
const heldBytesMax = 64 << 20;

export class HeldProposals {
  #messages: Message[] = [];
  #bytes = 0;
  readonly #bytesMax: number;

  constructor(bytesMax = heldBytesMax) {
    this.#bytesMax = Math.min(bytesMax, heldBytesMax);
  }

  get count(): number {
    return this.#messages.length;
  }

  /** @returns false if the buffer is full and the proposal is dropped. */
  hold(message: Message): boolean {
    const bytes = bytesOf(message);
    if (this.#messages.length >= heldMax || this.#bytes + bytes > this.#bytesMax) return false;
    this.#messages.push(message);
    this.#bytes += bytes;
    return true;
  }

  /** Removes and returns all proposals in arrival order. */
  take(): Message[] {
    const messages = this.#messages;
    this.#messages = [];
    this.#bytes = 0;
    return messages;
  }
}

function bytesOf({ entries }: Message): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  return bytes;
}
