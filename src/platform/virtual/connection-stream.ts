/**
 * Wraps a virtual connection in a Node.js stream, which Node's HTTP/1.1 server can serve like a socket. It is the
 * counterpart of the socket that a real connection's `detach` returns.
 *
 * It waits only for the connection, so all timing is in virtual time.
 */
import { Duplex } from "node:stream";
import type { Connection } from "../network.ts";

type WriteCallback = (error?: Error | null) => void;

export class ConnectionStream extends Duplex {
  /** Like `Socket.bytesRead`. Excludes bytes that were read earlier and unshifted. */
  bytesRead = 0;
  readonly #connection: Connection;
  /** Called when the connection has drained. */
  #afterDrain: WriteCallback | undefined;

  /** Takes ownership of the connection. The stream starts paused. */
  constructor(connection: Connection) {
    super({ allowHalfOpen: true });
    this.#connection = connection;
    connection.pause();
    connection.setHandlers({
      data: (chunk) => {
        this.bytesRead += chunk.length;
        // Copy the chunk: it is only borrowed, and the stream retains it.
        if (!this.push(new Uint8Array(chunk))) connection.pause();
      },
      end: () => void this.push(null),
      drained: () => this.#drained(),
      closed: (error) => void this.destroy(error),
    });
  }

  get remoteAddress(): string | undefined {
    const { remote } = this.#connection;
    return "host" in remote ? remote.host : undefined;
  }

  get remotePort(): number | undefined {
    const { remote } = this.#connection;
    return "host" in remote ? remote.port : undefined;
  }

  override _read(): void {
    this.#connection.resume();
  }

  override _write(chunk: Uint8Array, _encoding: BufferEncoding, done: WriteCallback): void {
    if (this.#connection.write(chunk)) done();
    else this.#afterDrain = done;
  }

  override _final(done: WriteCallback): void {
    this.#connection.end();
    done();
  }

  override _destroy(error: Error | null, done: WriteCallback): void {
    // A stream that has ended in both directions closes automatically; anything else resets the connection.
    if (error !== null || !this.writableFinished || !this.readableEnded) this.#connection.destroy();
    this.#drained();
    done(error);
  }

  #drained(): void {
    const done = this.#afterDrain;
    this.#afterDrain = undefined;
    done?.();
  }
}
