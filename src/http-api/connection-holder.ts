/** Charges an HTTP/1 connection for its request heads, its pipelined requests, and the responses that no handler charges. */
import type { ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Holder } from "../http2/client-budget.ts";
import type { Address } from "../platform/address.ts";
import type { HandlerResponse } from "./handler.ts";

/** Largest head of a request, Go's default. */
export const headBytesMax = 1024 * 1024;
/** The objects of a request that waits for an earlier one on its connection. */
const pipelinedRequestBytes = 4096;
/** A smaller head is part of the cost of any open request. */
const unchargedHeadBytesMax = 8192;

/** Node's sockets, TLS or not, count what they have read and written. */
export type CountingSocket = Duplex & {
  readonly bytesRead?: number;
  readonly bytesWritten?: number;
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
};

export class ConnectionHolder implements Holder {
  readonly tls = undefined;
  readonly path = undefined;
  readonly queuedBytes = 0;
  /** The responses in progress, each with the size of its request. */
  readonly responses = new Map<ServerResponse & Pick<HandlerResponse, "isCharged">, number>();
  /** What had been read when the connection last became idle. Undefined after an upgrade. */
  idleAtBytes: number | undefined = 0;
  readonly #socket: CountingSocket;
  #transferredBytesSeen = 0;

  constructor(socket: CountingSocket) {
    this.#socket = socket;
  }

  get remote(): Address {
    return { host: this.#socket.remoteAddress ?? "", port: this.#socket.remotePort ?? 0 };
  }

  /** The part of the next request's head that has arrived. */
  get partialHeadBytes(): number {
    if (this.responses.size > 0 || this.idleAtBytes === undefined) return 0;
    // Anything longer is the body of an answered request, which is discarded.
    return Math.min((this.#socket.bytesRead ?? 0) - this.idleAtBytes, headBytesMax);
  }

  get heldBytes(): number {
    let bytes = this.partialHeadBytes;
    for (const [response, requestBytes] of this.responses) {
      bytes += requestBytes + (response.isCharged === true ? 0 : response.writableLength);
    }
    return bytes;
  }

  add(response: ServerResponse): void {
    const { url = "", rawHeaders } = response.req;
    const headBytes = rawHeaders.reduce((sum, text) => sum + text.length, url.length);
    const objectBytes = this.responses.size > 0 ? pipelinedRequestBytes : 0;
    this.responses.set(response, objectBytes + (headBytes > unchargedHeadBytesMax ? headBytes : 0));
  }

  /** The bytes that the client has sent and taken. */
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
