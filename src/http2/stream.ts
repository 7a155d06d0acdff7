/**
 * One HTTP/2 stream: the state that {@link Http2Session} maintains, and its callbacks. The layer above extends this
 * class, so a request costs one object. The session writes the public fields; the layer above only reads them.
 */
import type { Address } from "../platform/address.ts";
import type { TlsIdentity } from "../platform/network.ts";
import type { Share } from "../platform/slicer.ts";
import type { Holder } from "../client-budget/holder.ts";
import type { HeaderList } from "./hpack-decoder.ts";
import type { Http2Session } from "./session.ts";
import { ErrorCode } from "./error-code.ts";

/** Why a stream ended without both sides having finished. */
export type StreamEnd =
  /** RST_STREAM from the peer. */
  | "reset"
  /** Reset locally, because of a stream error or on local initiative. */
  | "aborted"
  /** The connection closed. */
  | "lost"
  /** GOAWAY reported that the peer did not process it, so it is safe to retry. */
  | "refused";

/** A smaller send window is treated as closed when progress is measured. */
const usefulWindowBytes = 1024;

export abstract class Http2Stream implements Holder {
  readonly session: Http2Session;
  readonly id: number;
  /** The stream's send window. It may be negative after the peer lowers SETTINGS_INITIAL_WINDOW_SIZE. */
  sendWindow: number;
  /** Bytes received and not yet returned by WINDOW_UPDATE. Invariant: at most the stream window plus `extraWindow`. */
  receivedBytes = 0;
  /** The consumed part of `receivedBytes`. It is returned when it reaches half the window. */
  consumedBytes = 0;
  /** Granted beyond the initial window; see request-windows.ts. */
  extraWindow = 0;
  /** Its request waits for memory. */
  isWithheld = false;
  /** END_STREAM was received. */
  receivedEnd: boolean;
  /** END_STREAM was sent. */
  sentEnd = false;
  /** Removed from the session; nothing can be sent. */
  closed = false;
  /** Chunks that wait for flow control or the socket, starting at index `queueHead` and byte `queueOffset`. */
  queue: Uint8Array[] | undefined = undefined;
  queueHead = 0;
  queueOffset = 0;
  queuedBytes = 0;
  /** In the send scheduler's round-robin queue. */
  listed = false;
  /** This stream's contribution to the connection's backlog. */
  listedBytes = 0;
  /** Set by the layer above. */
  share: Share | undefined = undefined;
  /** Memory outside the queue: see {@link Http2Session.hold}. */
  heldBytes = 0;
  /** Bytes received or sent from the queue since the last {@link takeProgress}. */
  progressBytes = 0;
  #takenBytesSeen = 0;

  constructor(session: Http2Session, id: number, receivedEnd: boolean) {
    this.session = session;
    this.id = id;
    this.sendWindow = session.peer.initialWindow;
    this.receivedEnd = receivedEnd;
  }

  get kind(): "stream" {
    return "stream";
  }

  get path(): string {
    return "";
  }

  get remote(): Address {
    return this.session.connection.remote;
  }

  get tls(): TlsIdentity | undefined {
    return this.session.connection.tls;
  }

  takeProgress(): number {
    const { session, progressBytes } = this;
    const connectionBytes = session.output.takenBytes - this.#takenBytesSeen;
    this.#takenBytesSeen += connectionBytes;
    this.progressBytes = 0;
    if (this.queuedBytes === 0) return this.waitsForServer ? Infinity : progressBytes;
    if (this.sendWindow < usefulWindowBytes) return progressBytes;
    return session.output.blocked || session.sendWindow < usefulWindowBytes ? connectionBytes : Infinity;
  }

  probe(intervalMs?: number): void {
    this.session.probe(intervalMs);
  }

  get isSilent(): boolean {
    return this.session.isSilent;
  }

  /** With nothing queued: whether the client has sent all that it can. */
  protected get waitsForServer(): boolean {
    return this.receivedEnd || this.session.holdsWindow || this.isWithheld;
  }

  terminate(): void {
    this.#reset(ErrorCode.internalError);
  }

  refuse(): void {
    this.#reset(ErrorCode.refusedStream);
  }

  #reset(code: ErrorCode): void {
    if (this.closed) return;
    this.session.resetStream(this, code);
    this.onAborted("aborted", code);
  }

  /** A header block on the open stream: response headers (client) or trailers. `list` is valid until this returns. */
  abstract onHeaders(list: HeaderList, end: boolean): void;

  /** Stream data in `bytes[start, end)`, borrowed. Call {@link Http2Session.consumed} when it has been processed. */
  abstract onData(bytes: Uint8Array, start: number, end: number, endStream: boolean): void;

  /** The stream ended before both sides sent END_STREAM. Called at most once, last. */
  abstract onAborted(end: StreamEnd, code: ErrorCode): void;

  /** The send queue is empty. The stream may queue more data or finish. */
  abstract onQueueEmpty(): void;
}
