/**
 * A connection over a node:net socket.
 *
 * Reading is the hot path. A socket that emits `data` events allocates 64 KiB per read and goes through the stream
 * machinery. Because chunks are only borrowed, all connections instead read into one shared buffer with node:net's
 * `onread`. For 200-byte messages this saves a quarter of the CPU time: 7.9 instead of 10.4 µs per message on 50
 * connections, and 40 instead of 53 µs on one.
 *
 * `onread` can be set only when a socket is created, and HTTP/1.1 needs `data` events. So an accepted connection starts
 * as a stream socket, and moves to a new socket on the same handle once it has received enough bytes for protocol
 * detection.
 *
 * Writes go directly to the socket, which attempts the system call immediately. Only bytes that the kernel did not
 * accept are queued (`waitingBytes`).
 */
import * as net from "node:net";
import { assert } from "../../base/assert.ts";
import type { Address } from "../address.ts";
import type { ConnectionSlot } from "../connection-limiter.ts";
import type { Connection, ConnectionHandlers, NetworkError, TlsIdentity } from "../network.ts";
import { networkError } from "./network-errors.ts";
import { RecordWriter, type TlsBuffers } from "./tls-buffers.ts";

/** `write` returns false when more than this is queued. A fast link drains it in a few milliseconds. */
export const WAITING_BYTES_HIGH = 256 << 10;

/** The length of the HTTP/2 preface. After this many bytes, {@link NodeConnection.detach} must not be called. */
const DETACHABLE_BYTES = 24;

/** Captured at load time, because a test with fake timers may replace it later. */
const nextTick = process.nextTick.bind(process);

/** Shared by all connections. Each chunk is consumed before the next read. */
const readBuffer = new Uint8Array(64 << 10);

export class NodeConnection implements Connection {
  readonly tls: TlsIdentity | undefined;
  readonly slot: ConnectionSlot | undefined;
  proxyFields: Connection["proxyFields"];
  #socket: net.Socket;
  #handlers: ConnectionHandlers | undefined;
  #error: NetworkError | undefined;
  /** `write` returned false and `drained` has not been called since. */
  #needsDrain = false;
  /** The socket emits `data` events, so {@link detach} is possible. */
  #isStreamMode: boolean;
  #receivedBytes = 0;
  /** The remote end closed before sending anything. */
  #closedWithoutData = false;
  readonly #earlyCloseError: (() => NetworkError) | undefined;
  readonly #tlsWriter: RecordWriter | undefined;

  /**
   * @param slot - released when the socket closes.
   * @param earlyCloseError - the error to report if the remote end closes before sending anything.
   */
  constructor(
    socket: net.Socket,
    isStreamMode: boolean,
    tls: TlsIdentity | undefined,
    slot: ConnectionSlot | undefined,
    earlyCloseError?: () => NetworkError,
    tlsBuffers?: TlsBuffers,
  ) {
    this.#tlsWriter = tls && new RecordWriter(socket, tlsBuffers, this.#onWritten);
    this.tls = tls;
    this.#earlyCloseError = earlyCloseError;
    this.slot = slot;
    if (slot !== undefined) {
      slot.close = () => this.destroy();
      socket.once("close", slot.release);
    }
    this.#socket = socket;
    this.#isStreamMode = isStreamMode;
    socket.on("error", this.#onError);
  }

  get remote(): Address {
    const { remoteAddress, remotePort } = this.#socket;
    return remoteAddress === undefined ? { path: "" } : { host: remoteAddress, port: remotePort ?? 0 };
  }

  get local(): Address {
    const { localAddress, localPort } = this.#socket;
    return localAddress === undefined ? { path: "" } : { host: localAddress, port: localPort ?? 0 };
  }

  get waitingBytes(): number {
    return this.#socket.writableLength + (this.#tlsWriter?.queuedBytes ?? 0);
  }

  setHandlers(handlers: ConnectionHandlers): void {
    const first = this.#handlers === undefined;
    this.#handlers = handlers;
    if (!first) return;
    if (this.#isStreamMode) this.#socket.on("data", this.#onData);
    // A dialed socket is paused until it has an owner.
    if (!this.#isStreamMode || this.proxyFields !== undefined) this.#socket.resume();
    this.#addListeners(this.#socket);
  }

  write(bytes: Uint8Array): boolean {
    const socket = this.#socket;
    if (socket.destroyed || socket.writableEnded) return true; // `closed` notifies the owner; nothing will drain
    // The kernel has accepted all earlier writes, so a client that only receives counts as active.
    if (socket.writableLength === 0) this.slot?.touch();
    // With TLS the write is always asynchronous, so the owner of the bytes must be notified when it completes.
    if (this.#tlsWriter === undefined) socket.write(bytes);
    else this.#tlsWriter.write(bytes);
    if (this.waitingBytes <= WAITING_BYTES_HIGH) return true;
    this.#needsDrain = true;
    return false;
  }

  cork(): void {
    this.#socket.cork();
  }

  uncork(): void {
    this.#socket.uncork();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    this.#tlsWriter?.flush();
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /**
   * Returns the `net.Socket`, paused and without this class's listeners. The caller must `unshift` the bytes already
   * read, pass it on (`server.emit("connection", socket)`), then `resume()` it. Call it from `data`, while at most
   * {@link DETACHABLE_BYTES} were received before the current chunk.
   */
  detach(): net.Socket {
    assert(this.#isStreamMode, "a connection is detached while its first bytes arrive");
    const socket = this.#socket;
    this.#handlers = undefined;
    socket.pause();
    this.#removeListeners(socket);
    return socket;
  }

  /** Delivers received bytes, whose buffer will be reused. */
  receive(chunk: Uint8Array): void {
    this.slot?.touch();
    this.#handlers?.data(chunk);
  }

  readonly #onData = (chunk: Uint8Array): void => {
    this.receive(chunk);
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes < DETACHABLE_BYTES) return;
    if (this.tls === undefined) nextTick(this.#useReadBuffer);
    else if (this.tls.alpn === "h2" && this.#isStreamMode) nextTick(this.#useReadBufferWithTls);
  };

  /**
   * node:tls ignores `onread` for a socket that it wraps, so this sets the same fields, if they exist. Records that have
   * been received are then delivered even after {@link pause}, which HTTP/2 allows for.
   */
  readonly #useReadBufferWithTls = (): void => {
    const socket = this.#socket as net.Socket & { _handle?: StreamHandle | null };
    if (!this.#isStreamMode || this.#handlers === undefined || socket.readableLength > 0 || socket.isPaused()) return;
    this.#isStreamMode = false;
    const isNode = !("bun" in process.versions || "deno" in process.versions);
    const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) =>
      Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
    );
    if (!isNode || buffer === undefined || callback === undefined || socket._handle?.useUserBuffer === undefined)
      return;
    const onread = readInto((chunk) => this.receive(chunk));
    Object.assign(socket, { [buffer]: readBuffer, [callback]: onread.callback.bind(onread) });
    socket._handle.useUserBuffer(readBuffer);
  };

  /**
   * Moves the handle to a new socket that reads into the shared buffer. If the old socket has buffered data, the next
   * chunk retries. node:net itself passes connections by `_handle`; if that is missing, the stream socket stays in use.
   */
  readonly #useReadBuffer = (): void => {
    const old = this.#socket as net.Socket & { _handle?: StreamHandle | null };
    const handle = old._handle;
    if (!this.#isStreamMode || this.#handlers === undefined || handle?.readStop === undefined) return;
    // The socket to an https proxy is encrypted although the connection is not.
    if ("encrypted" in old) return;
    const isBusy = old.readableLength > 0 || old.writableLength > 0 || old.isPaused();
    if (isBusy || old.destroyed || old.readableEnded || old.writableEnded) return;
    // A failed write emits its error in a later tick, and the old socket must still have its listener then.
    if (old.errored !== null) return;
    this.#isStreamMode = false;
    this.#removeListeners(old);
    handle.readStop();
    handle.reading = false;
    old._handle = null;
    const settings = {
      // The types know only the handle of a bound socket.
      handle: handle as unknown as net.BoundSocket,
      allowHalfOpen: true,
      highWaterMark: WAITING_BYTES_HIGH,
      onread: readInto((chunk) => this.receive(chunk)),
    };
    const socket = new net.Socket(settings);
    this.#socket = socket;
    if (this.slot !== undefined) socket.once("close", this.slot.release);
    socket.on("error", this.#onError);
    this.#addListeners(socket);
    socket.resume();
  };

  #addListeners(socket: net.Socket): void {
    socket.on("end", this.#onEnd);
    socket.on("drain", this.#onDrain);
    socket.on("close", this.#onClose);
  }

  #removeListeners(socket: net.Socket): void {
    socket.off("error", this.#onError);
    socket.off("data", this.#onData);
    socket.off("end", this.#onEnd);
    socket.off("drain", this.#onDrain);
    socket.off("close", this.#onClose);
  }

  readonly #onEnd = (): void => {
    this.#closedWithoutData =
      this.#earlyCloseError !== undefined && this.#receivedBytes === 0 && !this.#socket.writableEnded;
    if (!this.#closedWithoutData) this.#handlers?.end();
    // A TLS alert from the remote end, which explains the failure, is reported just after the end.
    else setImmediate(() => this.#socket.destroy());
  };

  /** Node also emits `drain` after a write that completed immediately. Report it only after `write` returned false. */
  readonly #onDrain = (): void => {
    if (!this.#needsDrain || this.waitingBytes > 0) return;
    this.#needsDrain = false;
    this.#handlers?.drained();
  };

  readonly #onError = (error: Error): void => {
    this.#error = networkError(error);
    const isReset = this.#error.code === "ECONNRESET" || this.#error.code === "EPIPE";
    if (isReset && this.#receivedBytes === 0) this.#error = this.#earlyCloseError?.() ?? this.#error;
  };

  readonly #onWritten = (): void => {
    this.#handlers?.emptied?.();
    this.#onDrain();
  };

  readonly #onClose = (): void => {
    if (this.#closedWithoutData) this.#error ??= this.#earlyCloseError?.();
    this.#handlers?.closed(this.#error);
  };
}

/** The part of a socket's private `_handle` that this file uses. */
interface StreamHandle {
  reading: boolean;
  readStop(): number;
  useUserBuffer?(buffer: Uint8Array): void;
}

export function readInto(receive: (chunk: Uint8Array) => void): net.OnReadOpts {
  return {
    buffer: readBuffer,
    callback(length) {
      receive(readBuffer.subarray(0, length));
      return true; // `pause` stops reading
    },
  };
}
