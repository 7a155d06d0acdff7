/**
 * The wait of a Lock or Campaign call. It is over when the call is cancelled, and shortly before its deadline: a waiter that then
 * turns out to be first can still tell its client, instead of holding the lock unnoticed.
 */
import type { UnaryCall } from "../../../grpc/calls.ts";
import type { Clock, Timer } from "../../../platform/clock.ts";

/** The time for one proposal and the response, unless that is more than `marginShare` of the remaining time. */
const marginMsMax = 200;
const marginShare = 1 / 4;

export class Wait {
  isOver = false;
  /** Replaced for each predecessor, so that a long wait accumulates no callbacks. */
  onOver: (() => void) | undefined;
  readonly #timer: Timer | undefined;

  constructor(call: UnaryCall, clock: Clock) {
    const end = (): void => {
      this.isOver = true;
      this.onOver?.();
    };
    call.onCancel(end);
    if (call.deadline === undefined) return;
    const leftMs = Math.max(0, call.deadline - clock.monotonic());
    this.#timer = clock.setTimer(end, leftMs - Math.min(marginMsMax, leftMs * marginShare));
  }

  close(): void {
    this.#timer?.cancel();
  }
}
