/**
 * A connection over a node:net socket.
 *
 * Reading is the hot path. A socket that hands out its chunks by events allocates 64 KiB for each read and walks through
 * the stream machinery; since a chunk is only borrowed, all connections read into one shared buffer instead, by node:net's
 * `onread`. Measured for messages of 200 bytes on 50 connections: a quarter less CPU (7.9 instead of 10.4 µs a message),
 * on one connection also (40 instead of 53 µs). `onread` can only be chosen when a socket is made, and then stays, while
 * HTTP/1.1 needs the events: an accepted connection therefore begins as an ordinary socket and moves to a new one, over
 * the same handle, once it has received more than the sniffer needs to tell the protocols apart.
 *
 * Writes go straight to the socket, which tries the system call at once; only what the system did not take waits
 * (`waitingBytes`).
 */
import * as net from "node:net";
import { assert } from "../../base/assert.ts";
import type { Address } from "../address.ts";
import type { ConnectionSlot } from "../connection-limiter.ts";
import type { Connection, ConnectionHandlers, NetworkError, TlsIdentity } from "../network.ts";
import { networkError } from "./network-errors.ts";

/** `write` returns false when more than this waits in the process; about what a fast link drains in a few ms. */
export const WAITING_BYTES_HIGH = 256 << 10;

/** After this many bytes {@link NodeConnection.detach} is no longer asked for: the length of HTTP/2's preface. */
const DETACHABLE_BYTES = 24;

/** Taken here: a test that runs on a clock of its own may replace it later. */
const nextTick = process.nextTick.bind(process);

/** Every connection reads into this; a chunk is used up before the next read. */
const readBuffer = new Uint8Array(64 << 10);

export class NodeConnection implements Connection {
  readonly tls: TlsIdentity | undefined;
  readonly slot: ConnectionSlot | undefined;
  proxyFields: Connection["proxyFields"];
  #socket: net.Socket;
  #handlers: ConnectionHandlers | undefined;
  #error: NetworkError | undefined;
  /** `write` returned false and `drained` has not been called since. */
  #full = false;
  /** The socket hands out its chunks by events, and {@link detach} is possible. */
  #isOrdinary: boolean;
  #receivedBytes = 0;
  /** The remote end closed before sending anything. */
  #isSilent = false;
  readonly #explainSilence: (() => NetworkError) | undefined;

  /**
   * @param slot - released when the socket closes.
   * @param explainSilence - the error to report if the remote end closes before sending anything.
   */
  constructor(
    socket: net.Socket,
    isOrdinary: boolean,
    tls: TlsIdentity | undefined,
    slot: ConnectionSlot | undefined,
    explainSilence?: () => NetworkError,
  ) {
    this.tls = tls;
    this.#explainSilence = explainSilence;
    this.slot = slot;
    if (slot !== undefined) {
      slot.close = () => this.destroy();
      socket.once("close", slot.release);
    }
    this.#socket = socket;
    this.#isOrdinary = isOrdinary;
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
    return this.#socket.writableLength;
  }

  setHandlers(handlers: ConnectionHandlers): void {
    const first = this.#handlers === undefined;
    this.#handlers = handlers;
    if (!first) return;
    if (this.#isOrdinary) this.#socket.on("data", this.#onData);
    // A socket that has been dialed is paused until it has an owner.
    if (!this.#isOrdinary || this.proxyFields !== undefined) this.#socket.resume();
    this.#listen(this.#socket);
  }

  write(bytes: Uint8Array): boolean {
    const socket = this.#socket;
    if (socket.destroyed || socket.writableEnded) return true; // `closed` notifies the owner; nothing will drain
    // The earlier writes have been taken, so a client that only receives is active.
    if (socket.writableLength === 0) this.slot?.touch();
    // With TLS the write is always asynchronous, so the owner of the bytes must be notified when it completes.
    if (this.tls === undefined) socket.write(bytes);
    else socket.write(bytes, this.#onWritten);
    if (socket.writableLength <= WAITING_BYTES_HIGH) return true;
    this.#full = true;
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
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /**
   * Gives away the `net.Socket`, paused and without our listeners: `unshift` the bytes already read, hand it on
   * (`server.emit("connection", socket)`), then `resume()` it. Callable from within `data`, while no more than
   * {@link DETACHABLE_BYTES} have been received before this chunk.
   */
  detach(): net.Socket {
    assert(this.#isOrdinary, "a connection is detached while its first bytes arrive");
    const socket = this.#socket;
    this.#handlers = undefined;
    socket.pause();
    this.#leave(socket);
    return socket;
  }

  /** Bytes from the system, in a buffer that is used again. */
  receive(chunk: Uint8Array): void {
    this.slot?.touch();
    this.#handlers?.data(chunk);
  }

  readonly #onData = (chunk: Uint8Array): void => {
    this.receive(chunk);
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes >= DETACHABLE_BYTES && this.tls === undefined) nextTick(this.#useReadBuffer);
  };

  /**
   * Moves to a socket that reads into the shared buffer, over the same handle. Only when the old one holds nothing; if
   * it does, the next chunk tries again. `_handle` is how node:net itself passes connections on; without it the ordinary
   * socket stays in use.
   */
  readonly #useReadBuffer = (): void => {
    const old = this.#socket as net.Socket & { _handle?: StreamHandle | null };
    const handle = old._handle;
    if (!this.#isOrdinary || this.#handlers === undefined || handle?.readStop === undefined) return;
    // The socket to an https proxy is encrypted although the connection is not.
    if ("encrypted" in old) return;
    const isBusy = old.readableLength > 0 || old.writableLength > 0 || old.isPaused();
    if (isBusy || old.destroyed || old.readableEnded || old.writableEnded) return;
    // A failed write emits its error in a later tick, and the old socket must still have its listener then.
    if (old.errored !== null) return;
    this.#isOrdinary = false;
    this.#leave(old);
    handle.readStop();
    handle.reading = false;
    old._handle = null;
    const settings = {
      handle,
      allowHalfOpen: true,
      highWaterMark: WAITING_BYTES_HIGH,
      onread: readInto((chunk) => this.receive(chunk)),
    };
    const socket = new net.Socket(settings);
    this.#socket = socket;
    if (this.slot !== undefined) socket.once("close", this.slot.release);
    socket.on("error", this.#onError);
    this.#listen(socket);
    socket.resume();
  };

  #listen(socket: net.Socket): void {
    socket.on("end", this.#onEnd);
    socket.on("drain", this.#onDrain);
    socket.on("close", this.#onClose);
  }

  #leave(socket: net.Socket): void {
    socket.off("error", this.#onError);
    socket.off("data", this.#onData);
    socket.off("end", this.#onEnd);
    socket.off("drain", this.#onDrain);
    socket.off("close", this.#onClose);
  }

  readonly #onEnd = (): void => {
    this.#isSilent = this.#explainSilence !== undefined && this.#receivedBytes === 0 && !this.#socket.writableEnded;
    if (!this.#isSilent) this.#handlers?.end();
    // A TLS alert from the remote end, which explains the failure, is reported just after the end.
    else setImmediate(() => this.#socket.destroy());
  };

  /** Node also emits `drain` after a write that completed immediately. Report it only after `write` returned false. */
  readonly #onDrain = (): void => {
    if (!this.#full) return;
    this.#full = false;
    this.#handlers?.drained();
  };

  readonly #onError = (error: Error): void => {
    this.#error = networkError(error);
    const isCut = this.#error.code === "ECONNRESET" || this.#error.code === "EPIPE";
    if (isCut && this.#receivedBytes === 0) this.#error = this.#explainSilence?.() ?? this.#error;
  };

  readonly #onWritten = (error?: Error | null): void => {
    if ((error === undefined || error === null) && this.#socket.writableLength === 0) this.#handlers?.emptied?.();
  };

  readonly #onClose = (): void => {
    if (this.#isSilent) this.#error ??= this.#explainSilence?.();
    this.#handlers?.closed(this.#error);
  };
}

/** What node:net keeps in `_handle`, as far as it is used here. */
interface StreamHandle {
  reading: boolean;
  readStop(): number;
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
