/**
 * A connection as a Node stream, for code that reads and writes those: Node's HTTP/1.1 server serves it like a socket. What a
 * real connection gives away is its socket; this is the twin of that where there is none.
 *
 * It waits for nothing but the connection, so virtual time decides when anything happens.
 */
import { Duplex } from "node:stream";
import type { Connection } from "../network.ts";

type WriteCallback = (error?: Error | null) => void;

export class ConnectionStream extends Duplex {
  /** As a socket counts them; what was read before and is pushed back is not among them. */
  bytesRead = 0;
  readonly #connection: Connection;
  /** Called when the connection takes more. */
  #afterDrain: WriteCallback | undefined;

  /** Owns the connection from now on; begins paused. */
  constructor(connection: Connection) {
    super({ allowHalfOpen: true });
    this.#connection = connection;
    connection.pause();
    connection.setHandlers({
      data: (chunk) => {
        this.bytesRead += chunk.length;
        // The chunk is borrowed, and what is pushed is kept.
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
