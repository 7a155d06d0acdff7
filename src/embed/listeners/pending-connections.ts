/**
 * gRPC clients that connect before the member is ready. As with etcd, they receive nothing until then, so a client with
 * several endpoints uses another member.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { firstRequest, type FirstRequest } from "../../http2/first-request.ts";
import type { Connection } from "../../platform/network.ts";

/** Maximum number of pending connections; further ones are closed immediately. */
const connectionsMax = 4096;
/**
 * Maximum bytes read from a pending connection. A client that waits for the server's SETTINGS has sent less than 200
 * bytes.
 */
const readBytesMax = 16 * 1024;
/** Maximum bytes held for all pending connections. A connection that exceeds it is closed. */
const heldBytesMax = 16 * 1024 * 1024;

/** Takes a connection and the bytes read from it so far. */
export type AcceptConnection = (connection: Connection, firstBytes: Uint8Array) => void;

export class PendingConnections {
  readonly #pending = new Map<Connection, Uint8Array>();
  #heldBytes = 0;

  /**
   * @param firstBytes - ownership passes to this object.
   * @param canServeNow - whether the connection's first request can be served already; if so, `accept` gets the
   * connection.
   */
  add(
    connection: Connection,
    firstBytes: Uint8Array,
    canServeNow: (request: FirstRequest) => boolean,
    accept: AcceptConnection,
  ): void {
    if (this.#pending.size >= connectionsMax) {
      connection.destroy();
      return;
    }
    this.#pending.set(connection, emptyBytes);
    const onData = (chunk: Uint8Array): void => {
      const held = this.#pending.get(connection);
      if (held === undefined) return;
      const bytes = held.length === 0 ? Uint8Array.from(chunk) : Buffer.concat([held, chunk]);
      this.#pending.set(connection, bytes);
      this.#heldBytes += chunk.length;
      const request = firstRequest(bytes);
      if (request !== undefined && canServeNow(request)) {
        this.#remove(connection);
        accept(connection, bytes);
      } else if (this.#heldBytes > heldBytesMax) {
        connection.destroy();
      } else if (bytes.length > readBytesMax) {
        connection.pause();
      }
    };
    connection.setHandlers({
      data: onData,
      end: () => connection.destroy(),
      drained: () => undefined, // nothing was written
      closed: () => this.#remove(connection),
    });
    onData(firstBytes);
  }

  /** Passes all pending connections to `accept`. */
  release(accept: AcceptConnection): void {
    const pending = [...this.#pending];
    this.#pending.clear();
    this.#heldBytes = 0;
    for (const [connection, bytes] of pending) {
      accept(connection, bytes);
      if (bytes.length > readBytesMax) connection.resume();
    }
  }

  close(): void {
    this.release((connection) => connection.destroy());
  }

  #remove(connection: Connection): void {
    this.#heldBytes -= this.#pending.get(connection)?.length ?? 0;
    this.#pending.delete(connection);
  }
}
