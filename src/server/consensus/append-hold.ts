/**
 * Batches MsgApp messages to followers while the leader's WAL is still writing earlier entries.
 *
 *     WAL         [ fsync of 5..9 ][ fsync of 10..17 ]
 *     proposals      10 11..13 14..17
 *     appends     5..9             10..17              instead of 10, 11..13, 14..17
 *
 * Sending each append immediately gains nothing, because the followers are also still syncing earlier entries, and it
 * costs every member a message, a loop iteration, a WAL write and an acknowledgement. Appends are therefore held until
 * a WAL write of the leader completes, the commit index advances or a tick passes. A leader with a slow disk is thus
 * paced by its followers. A single client never waits, because no write is in flight before its entry. etcd's leader
 * batches similarly: it takes no new proposals during an fsync.
 *
 * This is safe: Raft tolerates delayed messages, and their order is preserved. Raft's in-flight limits per follower
 * bound the held messages.
 */
import { type Message, MessageType } from "../../wire/raft/types.ts";

export class AppendHold {
  /** Index of the last entry passed to the WAL. */
  appendedIndex = 0;
  #held: Message[] = [];
  #isOn = false;
  #isOver = false;

  /** Call at the start of a loop iteration. @param isWalBusy - a WAL write is in flight. */
  beginTurn({ isLeader, committed }: { isLeader: boolean; committed: number }, isWalBusy: boolean): void {
    this.#isOn = isLeader && isWalBusy && this.appendedIndex > committed;
    this.#isOver ||= !isLeader;
  }

  /**
   * Returns true if the message is held. Once one append is held, all later appends are held too, to preserve their
   * order.
   */
  keeps(message: Message): boolean {
    if (message.type !== MessageType.App) return false;
    if (this.#held.length === 0 && (!this.#isOn || message.entries.length === 0)) return false;
    this.#held.push(message);
    return true;
  }

  /** Releases the held messages in the current loop iteration, or else the next. @returns whether any are held. */
  end(): boolean {
    this.#isOver = true;
    return this.#held.length > 0;
  }

  /** Appends the released messages to `target`. Call at the end of a loop iteration. */
  releaseTo(target: Message[]): void {
    if (this.#isOver && this.#held.length > 0) {
      target.push(...this.#held);
      this.#held = [];
    }
    this.#isOver = false;
  }
}
