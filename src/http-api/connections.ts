/**
 * The open connections of an HTTP/1.1 server. Node's own bookkeeping (`headersTimeout`, `closeIdleConnections`,
 * `closeAllConnections`) begins with `listen`, and these servers never listen: they are given accepted sockets.
 *
 *     handleSocket ─► a head is awaited ─► a request is in flight ─► idle ─► (first byte) a head is awaited ...
 *                         └ too long: closed
 *
 * A client that sends its head byte by byte ("slowloris") holds its connection for a limited time only.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { ClientBudget } from "../http2/client-budget.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { ConnectionSlot } from "../platform/connection-limiter.ts";
import { ConnectionHolder, type CountingSocket } from "./connection-holder.ts";

/** How often the waiting ones are looked at; a head is given up at most this much late. */
const checksPerTimeout = 20;
const checkPeriodMaxMs = 1000;
/** node:http starts every pipelined request that it reads. A client with more in flight is disconnected. */
const pipelinedMax = 4096;

interface Place {
  readonly holder: ConnectionHolder;
  /** The bytes of an incomplete head do not count as activity. */
  readonly slot: ConnectionSlot | undefined;
  /**
   * When the head that is awaited began; undefined while a request is in flight or nothing of the next one has come.
   */
  awaitingSinceMs: number | undefined;
  /** The bytes that the client had sent and taken at the last check. */
  checkedBytes: number;
}

export class HttpConnections {
  budget: ClientBudget | undefined;
  readonly #clock: Clock;
  readonly #headTimeoutMs: number;
  readonly #places = new Map<CountingSocket, Place>();
  #checking: Timer | undefined;
  #isClosing = false;

  /** @param headTimeoutMs - from the first byte of a request to the end of its head. */
  constructor(clock: Clock, headTimeoutMs: number) {
    this.#clock = clock;
    this.#headTimeoutMs = headTimeoutMs;
  }

  get count(): number {
    return this.#places.size;
  }

  /** A socket that has just said something, or says its request once more. */
  add(socket: CountingSocket, slot: ConnectionSlot | undefined): void {
    const awaitingSinceMs = this.#clock.monotonic();
    const known = this.#places.get(socket);
    if (known !== undefined) {
      known.awaitingSinceMs = awaitingSinceMs;
      known.holder.idleAtBytes = bytesRead(socket);
      return;
    }
    const holder = new ConnectionHolder(socket);
    const place = { holder, slot, awaitingSinceMs, checkedBytes: 0 };
    this.#places.set(socket, place);
    if (slot !== undefined) slot.hasRequests = () => isBusy(place);
    this.budget?.update(holder);
    socket.once("close", () => this.#remove(socket, holder));
    const periodMs = Math.min(checkPeriodMaxMs, this.#headTimeoutMs / checksPerTimeout);
    this.#checking ??= this.#clock.setTicker(() => this.#check(), periodMs);
  }

  /** The head of a request is complete. @param serve - calls its handler. */
  began({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    const place = this.#places.get(socket);
    if (place === undefined || socket.destroyed) return;
    const { holder } = place;
    if (holder.responses.size >= pipelinedMax) return void socket.destroy();
    place.awaitingSinceMs = undefined;
    place.slot?.touch();
    holder.add(response);
    response.once("close", () => {
      holder.responses.delete(response);
      if (holder.responses.size > 0) return;
      if (holder.idleAtBytes !== undefined) holder.idleAtBytes = bytesRead(socket);
      if (this.#isClosing) socket.end();
    });
    serve();
    // An update visits every response of the connection. The budget polls a holder that it knows.
    if (holder.responses.size <= 2) this.budget?.update(holder);
  }

  /** The socket speaks another protocol from here on; it is ended by {@link destroy} only. */
  handedOver(socket: CountingSocket): void {
    const place = this.#places.get(socket);
    if (place === undefined) return;
    place.awaitingSinceMs = undefined;
    place.holder.idleAtBytes = undefined;
  }

  /** Closes idle connections now, and the rest after their response. */
  close(): void {
    this.#isClosing = true;
    for (const [socket, place] of this.#places) if (!isBusy(place)) socket.destroy();
  }

  destroy(): void {
    for (const socket of this.#places.keys()) socket.destroy();
  }

  #remove(socket: CountingSocket, holder: ConnectionHolder): void {
    // Node.js 20 closes only the response that has the socket, so the calls of pipelined requests would never end.
    for (const response of holder.responses.keys()) {
      if (response.socket !== null) continue;
      response.emit("close");
      // Newer versions emit the event too, in a later tick.
      response.removeAllListeners("close");
    }
    this.budget?.remove(holder);
    this.#places.delete(socket);
    if (this.#places.size > 0) return;
    this.#checking?.cancel();
    this.#checking = undefined;
  }

  #check(): void {
    const nowMs = this.#clock.monotonic();
    for (const [socket, place] of this.#places) {
      this.budget?.update(place.holder);
      const { transferredBytes } = place.holder;
      if (isBusy(place)) {
        if (transferredBytes > place.checkedBytes) place.slot?.touch();
      } else if (place.awaitingSinceMs === undefined) {
        if (place.holder.partialHeadBytes > 0) place.awaitingSinceMs = nowMs;
      } else if (nowMs - place.awaitingSinceMs > this.#headTimeoutMs) {
        socket.destroy();
      }
      place.checkedBytes = transferredBytes;
    }
  }
}

function isBusy({ holder }: Place): boolean {
  return holder.responses.size > 0 || holder.idleAtBytes === undefined;
}

function bytesRead(socket: CountingSocket): number {
  return socket.bytesRead ?? 0;
}
