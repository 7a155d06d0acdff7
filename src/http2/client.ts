/**
 * A plain HTTP/2 client over one connection. The caller makes requests with subclasses of {@link Http2Stream}. The gRPC
 * client is built on it, and the load generator uses it directly.
 */
import type { Clock } from "../platform/clock.ts";
import type { Connection, NetworkError } from "../platform/network.ts";
import { ErrorCode } from "./error-code.ts";
import { HpackEncoder, type HeaderPair } from "./hpack-encoder.ts";
import { type Http2Limits, defaultLimits } from "./limits.ts";
import { BufferPool, FlushQueue } from "./output.ts";
import { Http2Session } from "./session.ts";
import type { SessionOwner } from "./session-owner.ts";
import type { Http2Stream } from "./stream.ts";

/** Why a connection takes no new streams. */
export interface Retirement {
  readonly reason: string;
  /** The connection was in use and has reached its end of life, so a new one will probably work. */
  readonly isRoutine: boolean;
}

export interface Http2ClientOptions {
  readonly clock: Clock;
  readonly limits?: Partial<Http2Limits>;
  readonly onSettings?: () => void;
  readonly onPong?: (word: number) => void;
  /** Called at most once, when the open connection stops taking new streams. */
  readonly onRetired?: (retirement: Retirement) => void;
  readonly onClosed?: (error: NetworkError | undefined) => void;
}

/**
 * The headers of a request that is made many times. Its block is encoded again only when the dynamic table has changed.
 */
export class PreparedHeaders {
  readonly fields: readonly HeaderPair[];
  /** Encoded block, valid while the encoder's version is `version`. */
  block: Uint8Array | undefined = undefined;
  version = -1;

  constructor(fields: readonly HeaderPair[]) {
    this.fields = fields;
  }
}

export class Http2Client implements SessionOwner {
  readonly session: Http2Session;
  readonly #encoder = new HpackEncoder();
  readonly #options: Http2ClientOptions;
  #isRetired = false;
  #goAwayReason = "";

  /** Takes ownership of `connection` and sends the connection preface. */
  constructor(connection: Connection, options: Http2ClientOptions) {
    this.#options = options;
    this.session = new Http2Session(connection, {
      role: "client",
      owner: this,
      clock: options.clock,
      limits: { ...defaultLimits, ...options.limits },
      pool: new BufferPool(),
      flushQueue: new FlushQueue(),
    });
    this.session.start();
  }

  /** False once the connection is closed or retired. */
  get usable(): boolean {
    return !this.#isRetired && this.session.canOpen;
  }

  /** The debug data of the server's GOAWAY, or "". */
  get goAwayReason(): string {
    return this.#goAwayReason;
  }

  /** The server's SETTINGS_MAX_CONCURRENT_STREAMS allows another stream. */
  get canOpenStream(): boolean {
    return this.session.streamCount < this.session.peer.maxConcurrentStreams;
  }

  /** Registers a stream (created with `session.nextStreamId()`) and sends its request headers. */
  sendRequest(stream: Http2Stream, headers: PreparedHeaders, endStream: boolean): void {
    const { session } = this;
    session.register(stream);
    const encoder = this.#encoder;
    let { block } = headers;
    if (block === undefined || headers.version !== encoder.version) {
      const before = encoder.version;
      const target = new Uint8Array(encoder.sizeBound(headers.fields));
      block = target.subarray(0, encoder.encode(headers.fields, target, 0));
      // A block that adds table entries or updates the table size cannot be reused.
      headers.block = before === encoder.version ? block : undefined;
      headers.version = encoder.version;
    }
    session.sendHeaders(stream.id, block, 0, block.length, endStream);
    if (endStream) stream.sentEnd = true;
    if (!session.canOpen) this.retire({ reason: "the connection has used all stream identifiers", isRoutine: true });
  }

  /** Opens no more streams, and closes the connection after the last open one. */
  retire(retirement: Retirement): void {
    if (this.#isRetired || this.session.closing) return;
    this.#isRetired = true;
    this.#options.onRetired?.(retirement);
    if (this.session.streamCount === 0) this.session.finishConnection();
  }

  accept(session: Http2Session): void {
    // Unreachable in a client: PUSH_PROMISE is a connection error.
    session.destroy();
  }

  pingReceived(): void {
    // Acknowledged by the session.
  }

  pongReceived(_session: Http2Session, word: number): void {
    this.#options.onPong?.(word);
  }

  settingsReceived(session: Http2Session): void {
    this.#encoder.setTableSizeLimit(session.peer.headerTableSize);
    this.#options.onSettings?.();
  }

  goAwayReceived(session: Http2Session, lastStreamId: number, code: number, debug: string): void {
    this.#goAwayReason = debug;
    const isRoutine = code === ErrorCode.noError && lastStreamId > 0 && session.streams.openedCount > 0;
    this.retire({ reason: "the member closed the connection", isRoutine });
  }

  lastStreamClosed(session: Http2Session): void {
    if (this.#isRetired) session.finishConnection();
  }

  sessionClosed(_session: Http2Session, error: NetworkError | undefined): void {
    this.#options.onClosed?.(error);
  }
}
