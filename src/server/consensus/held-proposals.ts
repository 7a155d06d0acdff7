/**
 * Buffers proposals forwarded by a peer while this member has no leader or is transferring leadership. A leader is
 * likely to be known soon, and dropping the proposal would make the client wait for its full timeout. etcd also buffers
 * in the first case, because its Raft node takes no proposals without a leader, but drops proposals during a transfer.
 * They also wait here while the leader's log backlog is full.
 */
import { assert } from "../../base/assert.ts";
import { payloadSize } from "../../raft/entries.ts";
import type { Message } from "../../wire/raft/types.ts";

/** The size of the per-peer proposal buffer in etcd's transport. */
const heldMax = 4_096;

export class HeldProposals {
  readonly #messages: Message[] = [];
  #bytes = 0;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#messages.length;
  }

  /** @returns false if the buffer is full and the proposal is dropped. */
  hold(message: Message): boolean {
    if (this.#messages.length >= heldMax || this.#bytes >= this.#bytesMax) return false;
    this.#messages.push(message);
    this.#bytes += payloadSize(message.entries);
    return true;
  }

  /** Removes and returns the oldest proposals, until their data reaches `bytesMax`. The last proposal may exceed it. */
  take(bytesMax: number): Message[] {
    const messages = this.#messages;
    let [count, bytes] = [0, 0];
    while (count < messages.length && bytes < bytesMax) bytes += payloadSize(messages[count++].entries);
    this.#bytes -= bytes;
    assert(count < messages.length || this.#bytes === 0, "an empty proposal buffer holds no bytes");
    return messages.splice(0, count);
  }
}
