/** The wait of a large request body for its memory. Until it ends, the body stays in the client and the socket. */
import { Wait } from "../../base/waits.ts";
import { isSmall } from "../../client-budget/holder.ts";
import type { ExchangeHolder } from "./exchange-holder.ts";

export class BodyReservation extends Wait {
  isDone = false;
  readonly error = undefined;
  #resume: (() => void) | undefined;

  /** @returns undefined for a body that is small or has no declared length. */
  static of(holder: ExchangeHolder, contentLength: string | undefined, bytesMax: number): BodyReservation | undefined {
    const bytes = Math.min(Number(contentLength), bytesMax);
    if (!Number.isInteger(bytes) || isSmall(bytes)) return undefined;
    const reservation = new BodyReservation();
    reservation.isDone = holder.reserve("request", bytes, () => {
      reservation.isDone = true;
      reservation.#resume?.();
    });
    return reservation;
  }

  begin(resume: () => void): void {
    this.#resume = resume;
  }

  release(): void {
    this.#resume = undefined;
  }
}
