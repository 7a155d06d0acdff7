/**
 * Limits the memory that node:tls keeps for a listener's connections. Until it closes, each keeps an input buffer of the
 * size of its first read, normally 64 KiB, and an output buffer of the size of its largest write. Under a memory limit only
 * some connections get such buffers. The others read and write one TLS record at a time, as Go does.
 */
import type { Socket } from "node:net";

/** Below the size from which node:tls allocates a buffer for the whole write, and leaves room for the record's framing. */
const recordBytes = 16 * 1024 - 64;
/** A connection that has sent this much may take one of the large buffers that are kept for busy connections. */
const busyBytes = 4 << 20;
/** About a twentieth of it is in the buffers of one connection. */
const limitBytesPerLargeBuffer = 8 << 20;

let largeBuffersMax = Infinity;

/** For all listeners of the process. */
export function limitTlsBuffers(memoryLimitBytes: number | undefined): void {
  largeBuffersMax = (memoryLimitBytes ?? Infinity) / limitBytesPerLargeBuffer;
}

/** The large buffers of one listener. */
export class TlsBuffers {
  #inputs = 0;
  #outputs = 0;

  /** Call before the handshake. Bytes that were read earlier set the size of the input buffer. */
  async prepareInput(tcpSocket: Socket, timeoutMs: number): Promise<void> {
    if (this.#inputs < 2 * largeBuffersMax) {
      this.#inputs++;
      tcpSocket.once("close", () => this.#inputs--);
    } else if (tcpSocket.readableLength === 0) {
      await firstBytes(tcpSocket, timeoutMs);
    }
  }

  /** @returns whether the socket may make writes of any size from now on. */
  takeOutput(socket: Socket, sentBytes: number): boolean {
    if (this.#outputs >= (sentBytes < busyBytes ? 1 : 2) * largeBuffersMax) return false;
    this.#outputs++;
    socket.once("close", () => this.#outputs--);
    return true;
  }
}

/** Resolves when the socket has buffered some bytes or is destroyed. */
function firstBytes(socket: Socket, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.destroy(), timeoutMs);
    const done = (): void => {
      clearTimeout(timer);
      socket.off("readable", done).off("close", done);
      if (socket.readableLength === 0) socket.destroy();
      resolve();
    };
    socket.on("readable", done).on("close", done);
  });
}

/** Passes bytes to a TLS socket so that it has at most one record's worth at a time, unless it gets a large buffer. */
export class RecordWriter {
  /** Not yet passed to the socket. */
  queuedBytes = 0;
  readonly #socket: Socket;
  readonly #onEmpty: () => void;
  /** Undefined once the socket has a large buffer. */
  #buffers: TlsBuffers | undefined;
  #queue: Uint8Array[] = [];
  #sentBytes = 0;

  /** @param onEmpty - called when all bytes have been written. */
  constructor(socket: Socket, buffers: TlsBuffers | undefined, onEmpty: () => void) {
    this.#socket = socket;
    this.#buffers = buffers;
    this.#onEmpty = onEmpty;
  }

  write(bytes: Uint8Array): void {
    const socket = this.#socket;
    const fits = this.#buffers === undefined || socket.writableLength + bytes.length <= recordBytes;
    if (fits && this.queuedBytes === 0) return void socket.write(bytes, this.#onWritten);
    this.#queue.push(bytes);
    this.queuedBytes += bytes.length;
    this.#writeQueued();
  }

  /** Passes everything to the socket, now and from now on. */
  flush(): void {
    this.#buffers = undefined;
    this.queuedBytes = 0;
    for (const bytes of this.#queue.splice(0)) this.#socket.write(bytes, this.#onWritten);
  }

  #writeQueued(): void {
    const socket = this.#socket;
    if (this.#buffers?.takeOutput(socket, this.#sentBytes) !== false) return this.flush();
    if (socket.writableLength > 0) return;
    socket.cork();
    let count = 0;
    for (let room = recordBytes; room > 0 && count < this.#queue.length;) {
      const bytes = this.#queue[count];
      const part = bytes.subarray(0, room);
      if (part.length === bytes.length) count++;
      else this.#queue[count] = bytes.subarray(room);
      room -= part.length;
      this.queuedBytes -= part.length;
      this.#sentBytes += part.length;
      socket.write(part, this.#onWritten);
    }
    this.#queue = this.#queue.slice(count);
    socket.uncork();
  }

  readonly #onWritten = (error?: Error | null): void => {
    if ((error !== undefined && error !== null) || this.#socket.destroyed || this.#socket.writableLength > 0) return;
    if (this.queuedBytes > 0) this.#writeQueued();
    else this.#onEmpty();
  };
}
