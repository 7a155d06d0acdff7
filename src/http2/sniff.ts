/**
 * Protocol detection for a port that serves both HTTP/1.x and HTTP/2 with prior knowledge, whose connection preface is
 * `PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n`. No HTTP/1.x request starts with `PRI * HTTP/2`.
 */
import type { Connection } from "../platform/network.ts";
import { copyBytes, emptyBytes } from "../base/bytes.ts";
import { clientPreface } from "./preface.ts";

/** `more`: the bytes so far match the HTTP/2 preface, but are too few to decide. */
export type Protocol = "http2" | "http1" | "more";

/** The length of `PRI * HTTP/2.0`. A shorter prefix could start an HTTP/1.x request with a custom method. */
const decidingBytes = 14;

/** Detects the protocol from the first bytes of a connection. Borrows `bytes`. */
export function sniffProtocol(bytes: Uint8Array): Protocol {
  const count = Math.min(bytes.length, decidingBytes);
  for (let index = 0; index < count; index++) {
    if (bytes[index] !== clientPreface[index]) return "http1";
  }
  return count === decidingBytes ? "http2" : "more";
}

/** The handler for each protocol. `firstBytes` is an owned copy of everything that was read. */
export interface SniffedHandlers {
  /** Called before either handler, or when the connection closes first. */
  ended(): void;
  http2(connection: Connection, firstBytes: Uint8Array): void;
  http1(connection: Connection, firstBytes: Uint8Array): void;
}

/**
 * Reads from a new connection until its protocol is known, then passes it to that protocol's handler. The handler must
 * call `setHandlers` or `detach` before it returns. A connection that ends first is closed.
 */
export function sniffConnection(connection: Connection, handlers: SniffedHandlers): void {
  let read = emptyBytes;
  connection.setHandlers({
    data(chunk) {
      read = read.length === 0 ? copyBytes(chunk) : Buffer.concat([read, chunk]);
      const protocol = sniffProtocol(read);
      if (protocol === "more") return;
      handlers.ended();
      if (protocol === "http2") handlers.http2(connection, read);
      else handlers.http1(connection, read);
    },
    end() {
      connection.destroy();
    },
    drained() {
      // Nothing was written yet.
    },
    closed() {
      handlers.ended();
    },
  });
}
