/** The JSON gateway over HTTP: everything below `/v3/`. */
import type { Address } from "../../platform/address.ts";
import type { Handler, HandlerRequest, HandlerResponse } from "../handler.ts";
import { GatewayExchange, type GatewayContext, type GatewayOutput } from "./exchange.ts";

/** Queued bytes above which a client counts as slow and backpressure applies. */
const waitingBytesMax = 64 * 1024;

export function gatewayHandler(context: GatewayContext): Handler {
  return (request, response, url) => {
    const output = new HttpOutput(response);
    const exchange = new GatewayExchange(
      context,
      {
        method: request.method ?? "",
        path: url.pathname,
        headers: request.headers,
        remote: remoteOf(request),
        body: request,
      },
      output,
    );
    request.on("data", (chunk: Buffer) => exchange.push(chunk));
    request.on("end", () => exchange.finish());
    response.on("drain", () => exchange.drained());
    response.on("close", () => exchange.gone());
  };
}

export function remoteOf({ socket }: Pick<HandlerRequest, "socket">): Address {
  return { host: socket.remoteAddress ?? "", port: socket.remotePort ?? 0 };
}

class HttpOutput implements GatewayOutput {
  readonly #response: HandlerResponse;

  constructor(response: HandlerResponse) {
    this.#response = response;
  }

  whole(status: number, headers: Readonly<Record<string, string>>, text: string): void {
    this.#response.writeHead(status, { ...headers, "Content-Length": Buffer.byteLength(text) });
    this.#response.end(text);
  }

  open(status: number, headers: Readonly<Record<string, string>>): void {
    this.#response.writeHead(status, headers);
  }

  write(text: string): boolean {
    const hasRoom = this.#response.write(text);
    return hasRoom || this.#response.writableLength < waitingBytesMax;
  }

  close(): void {
    this.#response.end();
  }

  abort(): void {
    this.#response.destroy();
  }

  holds(bytes: number): void {
    this.#response.holds?.(bytes);
  }

  get bufferedBytes(): number {
    return this.#response.writableLength;
  }
}
