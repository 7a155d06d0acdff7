/** Charges one gateway request to the server's client budget, until its connection or stream has closed. */
import type { ClientBudget } from "../../client-budget/client-budget.ts";
import type { Holder } from "../../client-budget/holder.ts";
import type { Direction } from "../../client-budget/memory-queue.ts";
import type { Address } from "../../platform/address.ts";

/**
 * Linux reports a socket as writable when a third of its send buffer of up to 4 MiB is free. Freeing that much takes
 * this long at the minimum read rate of 64 KiB per second.
 */
const socketProgressDelayMs = 22_000;

export interface HeldExchange {
  /** Without HTTP/2's flow control, only the socket shows that the client reads. */
  readonly isHttp1: boolean;
  readonly remote: Address;
  readonly path: string;
  /** The incomplete part of the request. */
  requestBytes(): number;
  /** The body is not being read, because it waits for memory or its request has started. */
  waitsForServer(): boolean;
  /** Responses that are not yet encoded. */
  unencodedBytes(): number;
  /** JSON text that is buffered for the client. */
  unsentBytes(): number;
  abort(): void;
}

export class ExchangeHolder implements Holder {
  readonly kind = "stream";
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
  /** The server is producing a response, or waits for its memory. */
  #isResponding = false;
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

  get progressDelayMs(): number {
    return this.#exchange.isHttp1 ? socketProgressDelayMs : 0;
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

  /** @see ClientBudget.reserve */
  reserve(direction: Direction, bytes: number, onGranted: () => void): boolean {
    this.#isResponding = direction === "response";
    return !this.#isClosed && this.#budget.reserve(this, direction, bytes, onGranted);
  }

  unreserve(): void {
    this.#isResponding = false;
    this.#budget.unreserve(this);
  }

  /** The exchange may be aborted before this returns. */
  update(): void {
    if (!this.#isClosed) this.#budget.update(this);
  }

  takeProgress(): number {
    const unsentBytes = this.#exchange.unsentBytes();
    const bytes = this.#transferredBytes - unsentBytes - this.#progressSeen;
    this.#progressSeen += bytes;
    return unsentBytes === 0 &&
      (this.#isResponding || this.#exchange.unencodedBytes() > 0 || this.#exchange.waitsForServer())
      ? Infinity
      : bytes;
  }

  terminate(): void {
    this.#exchange.abort();
  }

  close(): void {
    this.#isClosed = true;
    this.#budget.remove(this);
  }
}
