/**
 * Clients of gRPC that connect before the member can serve them. They hear nothing until then, as from etcd: to them the
 * member is not there yet, and those who know others go there.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { firstRequest, type FirstRequest } from "../../http2/first-request.ts";
import type { Connection } from "../../platform/network.ts";

/** Most connections that wait; more are closed at once. */
const callersMax = 4096;
/** So much of one is read while it waits. A client that waits for our SETTINGS has sent less than 200 bytes. */
const readBytesMax = 16 * 1024;
/** ... and so much of all together; whoever sends more then is closed. */
const heldBytesMax = 16 * 1024 * 1024;

/** Takes a connection with all that it has sent. */
export type AcceptConnection = (connection: Connection, firstBytes: Uint8Array) => void;

export class PendingConnections {
  readonly #callers = new Map<Connection, Uint8Array>();
  #heldBytes = 0;

  get count(): number {
    return this.#callers.size;
  }

  /**
   * @param firstBytes - owned.
   * @param takesAtOnce - whether this request need not wait; `take` gets its connection then.
   */
  add(
    connection: Connection,
    firstBytes: Uint8Array,
    takesAtOnce: (request: FirstRequest) => boolean,
    take: AcceptConnection,
  ): void {
    if (this.#callers.size >= callersMax) {
      connection.destroy();
      return;
    }
    this.#callers.set(connection, emptyBytes);
    const received = (chunk: Uint8Array): void => {
      const held = this.#callers.get(connection);
      if (held === undefined) return;
      const bytes = held.length === 0 ? Uint8Array.from(chunk) : Buffer.concat([held, chunk]);
      this.#callers.set(connection, bytes);
      this.#heldBytes += chunk.length;
      const request = firstRequest(bytes);
      if (request !== undefined && takesAtOnce(request)) {
        this.#remove(connection);
        take(connection, bytes);
      } else if (this.#heldBytes > heldBytesMax) {
        connection.destroy();
      } else if (bytes.length > readBytesMax) {
        connection.pause();
      }
    };
    connection.setHandlers({
      data: received,
      end: () => connection.destroy(),
      drained: () => undefined, // nothing was written
      closed: () => this.#remove(connection),
    });
    received(firstBytes);
  }

  /** Nobody waits any longer: `take` gets them all. */
  release(take: AcceptConnection): void {
    const callers = [...this.#callers];
    this.#callers.clear();
    this.#heldBytes = 0;
    for (const [connection, bytes] of callers) {
      take(connection, bytes);
      if (bytes.length > readBytesMax) connection.resume();
    }
  }

  close(): void {
    this.release((connection) => connection.destroy());
  }

  #remove(connection: Connection): void {
    this.#heldBytes -= this.#callers.get(connection)?.length ?? 0;
    this.#callers.delete(connection);
  }
}
