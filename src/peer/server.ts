/**
 * The peer port: accepts connections, reads HTTP/1.1 requests and routes them by path. The transport registers the raft
 * endpoints, `handlers.ts` the rest.
 */
import type { Connection } from "../platform/network.ts";
import type { Platform } from "../platform/platform.ts";
import { emptyBytes, joinBytes } from "../base/bytes.ts";
import { normalizeUrlPath } from "../base/url-path.ts";
import { Http1Connection, type Exchange, type ExchangeHandler, type HeaderFields } from "../http1/server-connection.ts";

/** Maximum open connections; further ones are closed immediately. A cluster of seven needs about fifty. */
const connectionsMax = 4096;

export class PeerServer {
  readonly #platform: Platform;
  readonly #paths = new Map<string, ExchangeHandler>();
  readonly #prefixes: (readonly [string, ExchangeHandler])[] = [];
  readonly #connections = new Set<Http1Connection>();
  #isClosed = false;

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** @param path - exact, or ending with `/` for all paths below it. */
  route(path: string, handler: ExchangeHandler): void {
    if (path.endsWith("/")) this.#prefixes.push([path, handler]);
    else this.#paths.set(path, handler);
  }

  /** @param firstBytes - already read from the connection; borrowed. */
  handleConnection(connection: Connection, firstBytes: Uint8Array = emptyBytes): void {
    if (this.#isClosed || this.#connections.size >= connectionsMax) {
      connection.destroy();
      return;
    }
    const httpConnection = new Http1Connection({
      connection,
      clock: this.#platform.clock,
      handler: (exchange) => this.#route(exchange),
      closed: (self) => this.#connections.delete(self),
    });
    this.#connections.add(httpConnection);
    if (firstBytes.length > 0) httpConnection.receive(firstBytes);
  }

  /** Closes every connection except the streams, which the transport owns. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.destroy();
  }

  #route(exchange: Exchange): void {
    const { path } = exchange;
    const cleaned = normalizeUrlPath(path);
    if (cleaned !== path) return redirect(exchange, cleaned);
    const handler = this.#paths.get(path) ?? this.#prefixes.find(([prefix]) => path.startsWith(prefix))?.[1];
    if (handler !== undefined) handler(exchange);
    else if (this.#prefixes.some(([prefix]) => prefix === `${path}/`)) redirect(exchange, `${path}/`);
    else respondError(exchange, 404, "404 page not found");
  }
}

/** Redirects to the canonical path, as Go's router does. */
function redirect(exchange: Exchange, path: string): void {
  const location = path + exchange.query;
  const escaped = location
    .replaceAll("&", "&amp;")
    .replaceAll('"', "&#34;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;");
  const isRead = exchange.method === "GET" || exchange.method === "HEAD";
  const htmlBody = isRead ? `<a href="${escaped}">Temporary Redirect</a>.\n\n` : "";
  const html: HeaderFields = isRead ? [["Content-Type", "text/html; charset=utf-8"]] : [];
  exchange.respond(307, [["Location", location], ...html], Buffer.from(htmlBody));
}

/** Plain text with a newline, as Go's `http.Error` writes it. */
export function respondError(exchange: Exchange, status: number, text: string, fields: HeaderFields = []): void {
  exchange.respond(
    status,
    [...fields, ["Content-Type", "text/plain; charset=utf-8"], ["X-Content-Type-Options", "nosniff"]],
    Buffer.from(`${text}\n`),
  );
}

/** Responds with an error and returns false if the request uses another method. */
export function onlyMethod(exchange: Exchange, method: "GET" | "POST"): boolean {
  if (exchange.method === method) return true;
  respondError(exchange, 405, "Method Not Allowed", [["Allow", method]]);
  return false;
}

/**
 * Reads a whole body of at most `bytesMax` bytes.
 *
 * @param done - receives undefined if the body is too large, or if the connection broke and no response can be sent.
 */
export function readWholeBody(
  exchange: Exchange,
  bytesMax: number,
  done: (body: Uint8Array | undefined, tooLarge: boolean) => void,
): void {
  const parts: Uint8Array[] = [];
  let size = 0;
  exchange.readBody({
    data(view) {
      size += view.length;
      if (size > bytesMax) {
        parts.length = 0;
        done(undefined, true);
      } else {
        parts.push(new Uint8Array(view));
      }
    },
    end() {
      if (size <= bytesMax) done(joinBytes(parts, size), false);
    },
    failed() {
      if (size <= bytesMax) done(undefined, false);
    },
  });
}
