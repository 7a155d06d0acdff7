/** The JSON gateway over HTTP: everything below `/v3/`. */
import { assert } from "../../base/assert.ts";
import type { Address } from "../../platform/address.ts";
import type { Handler, HandlerRequest, HandlerResponse } from "../handler.ts";
import { GatewayExchange, type GatewayContext } from "./exchange.ts";
import type { GatewayOutput } from "./responder.ts";

/** Queued bytes above which a client counts as slow and backpressure applies. */
const bufferedBytesMax = 64 * 1024;
/** Node.js holds a string and its encoding until the write completes, so longer text is passed as bytes. */
const encodedLengthMin = 4096;
const encoder = new TextEncoder();

export function gatewayHandler(context: GatewayContext): Handler {
  return (request, response, url, tls) => {
    response.isCharged = true;
    const output = new HttpOutput(response, request.socket);
    const exchange = new GatewayExchange(
      context,
      {
        method: request.method ?? "",
        path: url.pathname,
        headers: request.headers,
        remote: remoteOf(request),
        origin: { protocol: "http", tls, userAgent: request.headers["user-agent"] },
        isHttp1: request.httpVersion !== undefined,
        body: request,
      },
      output,
    );
    request.on("data", (chunk: Buffer) => exchange.push(chunk));
    request.on("end", () => exchange.finish());
    response.on("drain", () => exchange.drained());
    response.on("close", () => exchange.onDisconnect());
  };
}

export function remoteOf({ socket }: Pick<HandlerRequest, "socket">): Address {
  return { host: socket.remoteAddress ?? "", port: socket.remotePort ?? 0 };
}

class HttpOutput implements GatewayOutput {
  readonly #response: HandlerResponse;
  readonly #socket: HandlerRequest["socket"];
  /** Remaining bytes of a chunk that takes several writes. */
  #chunkBytesLeft = 0;
  #chunkHeader = "";
  readonly beginChunk: ((bytes: number) => void) | undefined;

  constructor(response: HandlerResponse, socket: HandlerRequest["socket"]) {
    this.#socket = socket;
    this.#response = response;
    if (response.useChunkedEncodingByDefault !== true) return;
    this.beginChunk = (bytes) => {
      this.#chunkBytesLeft = bytes;
      this.#chunkHeader = `${bytes.toString(16)}\r\n`;
    };
  }

  respond(status: number, headers: Readonly<Record<string, string>>, text: string): void {
    this.#response.writeHead(status, { ...headers, "Content-Length": Buffer.byteLength(text) });
    this.#response.end(text);
  }

  open(status: number, headers: Readonly<Record<string, string>>): void {
    this.#response.writeHead(status, headers);
  }

  write(text: string): boolean {
    // Node.js 26 buffers the chunks that it frames itself, so one framed here would overtake them.
    if (this.#chunkBytesLeft === 0 && this.#response.chunkedEncoding === true) {
      this.beginChunk?.(Buffer.byteLength(text));
    }
    const acceptsMore = this.#chunkBytesLeft > 0 ? this.#writeInChunk(text) : this.#response.write(text);
    return acceptsMore || this.#response.writableLength < bufferedBytesMax;
  }

  /** node:http frames each write as a chunk, so its framing is suspended for this one. */
  #writeInChunk(text: string): boolean {
    const response = this.#response;
    this.#chunkBytesLeft -= Buffer.byteLength(text);
    assert(this.#chunkBytesLeft >= 0, "a message has the measured length");
    response.chunkedEncoding = false;
    const framed = this.#chunkHeader + text + (this.#chunkBytesLeft === 0 ? "\r\n" : "");
    const acceptsMore = response.write(framed.length < encodedLengthMin ? framed : encoder.encode(framed));
    response.chunkedEncoding = true;
    this.#chunkHeader = "";
    return acceptsMore;
  }

  close(): void {
    this.#response.end();
  }

  abort(): void {
    this.#response.destroy();
    // A pipelined response would keep its text until the earlier ones have been read.
    this.#socket.destroy?.();
  }

  get bufferedBytes(): number {
    return this.#response.writableLength;
  }
}
