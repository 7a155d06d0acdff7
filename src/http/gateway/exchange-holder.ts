/** Charges one gateway request to the server's client budget, until its connection or stream has closed. */
import type { ClientBudget, Holder } from "../../http2/client-budget.ts";
import type { Address } from "../../platform/address.ts";

export interface HeldExchange {
  readonly remote: Address;
  readonly path: string;
  /** The incomplete part of the request. */
  requestBytes(): number;
  /** Responses that are not yet encoded. */
  unencodedBytes(): number;
  /** Text that the client has not taken. */
  unsentBytes(): number;
  abort(): void;
}

export class ExchangeHolder implements Holder {
  readonly remote: Address;
  readonly path: string;
  readonly tls = undefined;
  readonly queuedBytes = 0;
  readonly #budget: ClientBudget;
  readonly #exchange: HeldExchange;
  #handlerBytes = 0;
  /** Received from the client and written to the output. */
  #transferredBytes = 0;
  #progressSeen = 0;
  #isClosed = false;

  constructor(budget: ClientBudget, exchange: HeldExchange) {
    this.#budget = budget;
    this.#exchange = exchange;
    this.remote = exchange.remote;
    this.path = exchange.path;
  }

  get heldBytes(): number {
    const exchange = this.#exchange;
    return this.#handlerBytes + exchange.requestBytes() + exchange.unencodedBytes() + exchange.unsentBytes();
  }

  /** Counts bytes that were received or written. */
  transferred(bytes: number): void {
    this.#transferredBytes += bytes;
    this.update();
  }

  /** @see UnaryCall.hold */
  hold(change: number): void {
    this.#handlerBytes += change;
    this.update();
  }

  /** The exchange may be aborted before this returns. */
  update(): void {
    if (!this.#isClosed) this.#budget.update(this);
  }

  takeProgress(): number {
    const unsentBytes = this.#exchange.unsentBytes();
    const bytes = this.#transferredBytes - unsentBytes - this.#progressSeen;
    this.#progressSeen += bytes;
    return unsentBytes === 0 && this.#exchange.unencodedBytes() > 0 ? Infinity : bytes;
  }

  terminate(): void {
    this.#exchange.abort();
  }

  close(): void {
    this.#isClosed = true;
    this.#budget.remove(this);
  }
}
