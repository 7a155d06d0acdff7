/** An in-memory pair of connections for tests of the protocol layers. */
import type { Clock } from "../../src/platform/clock.ts";
import type { Address } from "../../src/platform/address.ts";
import type { Connection, ConnectionHandlers, NetworkError, TlsIdentity } from "../../src/platform/network.ts";
import { ConnectionStream } from "../../src/platform/virtual/connection-stream.ts";

const highWaterBytes = 256 * 1024;

/** One end of {@link connectionPair}. */
export class MemoryConnection implements Connection {
  readonly remote: Address = { host: "127.0.0.1", port: 1 };
  readonly local: Address = { host: "127.0.0.1", port: 2 };
  tls: TlsIdentity | undefined = undefined;
  other!: MemoryConnection;
  /** The bytes written by this end, if the other end has no handlers. */
  readonly written: Uint8Array[] = [];
  /** Simulates a peer that does not read: writes stay buffered. */
  stalled = false;
  destroyed = false;
  ended = false;
  /** Splits deliveries into chunks of at most this size. */
  chunkBytes = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  #handlers: ConnectionHandlers | undefined;
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #full = false;
  #scheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  setHandlers(handlers: ConnectionHandlers): void {
    this.#handlers = handlers;
  }

  write(bytes: Uint8Array): boolean {
    if (this.destroyed || this.ended) return true;
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#schedule();
    if (this.#waitingBytes <= highWaterBytes) return true;
    this.#full = true;
    return false;
  }

  /** Resumes delivery on a stalled connection. */
  flow(): void {
    this.stalled = false;
    this.#schedule();
  }

  cork(): void {
    // Delivery is deferred anyway.
  }

  uncork(): void {
    // See cork.
  }

  pause(): void {
    this.other.stalled = true;
  }

  resume(): void {
    this.other.flow();
  }

  end(): void {
    this.ended = true;
    this.#schedule();
  }

  destroy(): void {
    this.#close();
    this.#clock.nextIteration(() => this.other.#close());
  }

  detach(): ConnectionStream {
    return new ConnectionStream(this);
  }

  /** Returns and clears {@link written}, as one array. */
  takeWritten(): Uint8Array {
    const bytes = Buffer.concat(this.written);
    this.written.length = 0;
    return bytes;
  }

  #close(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#clock.nextIteration(() => this.#handlers?.closed(undefined as NetworkError | undefined));
  }

  #schedule(): void {
    if (this.#scheduled || this.stalled) return;
    this.#scheduled = true;
    this.#clock.nextIteration(() => {
      this.#scheduled = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    if (this.stalled) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    // Copy before the writer may reuse its buffers, as the kernel does.
    const copies = waiting.map((bytes) => new Uint8Array(bytes));
    this.#waitingBytes -= copies.reduce((sum, bytes) => sum + bytes.length, 0);
    for (const bytes of copies) this.other.#receive(bytes, this);
    if (this.ended && !this.destroyed) this.other.#handlers?.end();
    if (this.#full && this.#waitingBytes === 0) {
      this.#full = false;
      this.#handlers?.drained();
    } else if (this.#waitingBytes === 0) {
      this.#handlers?.emptied?.();
    }
  }

  #receive(bytes: Uint8Array, from: MemoryConnection): void {
    if (this.#handlers === undefined) {
      from.written.push(bytes);
      return;
    }
    for (let offset = 0; offset < bytes.length && !this.destroyed; offset += from.chunkBytes) {
      const chunk = bytes.slice(offset, Math.min(bytes.length, offset + from.chunkBytes));
      this.#handlers.data(chunk);
      chunk.fill(0xee); // the chunk is borrowed, so overwrite it to expose a handler that keeps it
    }
  }
}

/** Two connected ends. */
export function connectionPair(clock: Clock): [MemoryConnection, MemoryConnection] {
  const a = new MemoryConnection(clock);
  const b = new MemoryConnection(clock);
  a.other = b;
  b.other = a;
  return [a, b];
}
