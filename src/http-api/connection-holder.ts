/**
 * Charges an HTTP/1 connection to the client budget: its request headers, its pipelined requests, and the responses
 * that no handler charges.
 */
import type { ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Holder } from "../client-budget/holder.ts";
import type { Address } from "../platform/address.ts";
import type { HandlerResponse } from "./handler.ts";

/** Maximum size of a request's headers; Go's default. */
export const headerBytesMax = 1024 * 1024;
/** Estimated memory of the objects of one pipelined request. */
const pipelinedRequestBytes = 4096;
/** Smaller headers are not charged; they are part of the fixed cost of any open request. */
const unchargedHeaderBytesMax = 8192;

/** Node's sockets, with or without TLS, count the bytes that they have read and written. */
export type CountingSocket = Duplex & {
  readonly bytesRead?: number;
  readonly bytesWritten?: number;
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
};

export class ConnectionHolder implements Holder {
  readonly tls = undefined;
  readonly kind = "connection";
  readonly path = undefined;
  readonly queuedBytes = 0;
  /** The responses in progress, each with the size of its request. */
  readonly responses = new Map<ServerResponse & Pick<HandlerResponse, "isCharged">, number>();
  /** `bytesRead` when the connection last became idle. Undefined after an upgrade. */
  idleAtBytes: number | undefined = 0;
  readonly #socket: CountingSocket;
  #transferredBytesSeen = 0;

  constructor(socket: CountingSocket) {
    this.#socket = socket;
  }

  get remote(): Address {
    return { host: this.#socket.remoteAddress ?? "", port: this.#socket.remotePort ?? 0 };
  }

  /** Bytes received of the next request's headers. */
  get partialHeaderBytes(): number {
    if (this.responses.size > 0 || this.idleAtBytes === undefined) return 0;
    // Any excess is the body of a completed request, which is discarded.
    return Math.min((this.#socket.bytesRead ?? 0) - this.idleAtBytes, headerBytesMax);
  }

  get heldBytes(): number {
    let bytes = this.partialHeaderBytes;
    for (const [response, requestBytes] of this.responses) {
      bytes += requestBytes + (response.isCharged === true ? 0 : response.writableLength);
    }
    return bytes;
  }

  add(response: ServerResponse): void {
    const { url = "", rawHeaders } = response.req;
    const headerBytes = rawHeaders.reduce((sum, text) => sum + text.length, url.length);
    const objectBytes = this.responses.size > 0 ? pipelinedRequestBytes : 0;
    this.responses.set(response, objectBytes + (headerBytes > unchargedHeaderBytesMax ? headerBytes : 0));
  }

  /** Bytes received from the client plus bytes flushed to it. */
  get transferredBytes(): number {
    const { bytesRead = 0, bytesWritten = 0, writableLength } = this.#socket;
    return bytesRead + bytesWritten - writableLength;
  }

  takeProgress(): number {
    const bytes = this.transferredBytes - this.#transferredBytesSeen;
    this.#transferredBytesSeen += bytes;
    return bytes;
  }

  terminate(): void {
    this.#socket.destroy();
  }
}
