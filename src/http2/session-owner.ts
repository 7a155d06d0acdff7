/** The interface between a session and the server or client that owns it: options and callbacks. */
import type { Clock } from "../platform/clock.ts";
import type { NetworkError } from "../platform/network.ts";
import type { HeaderList } from "./hpack-decoder.ts";
import type { InputBudget } from "./input.ts";
import type { Http2Limits } from "./limits.ts";
import type { BufferPool, FlushQueue } from "./output.ts";
import type { SharedSending } from "./send-scheduler.ts";
import type { Http2Session } from "./session.ts";

/** The callbacks of a session. */
export interface SessionOwner {
  /**
   * The peer opened a stream; `end` is its END_STREAM flag. The owner must register a stream object
   * ({@link Http2Session.register}), reject the stream ({@link Http2Session.rejectStream}) or respond immediately
   * ({@link Http2Session.closeUnregistered}). `list` is valid until this returns.
   */
  accept(session: Http2Session, id: number, list: HeaderList, end: boolean): void;
  /** A PING arrived. Its acknowledgement is already written. */
  pingReceived(session: Http2Session): void;
  /** The peer acknowledged the PING whose payload starts with `word`. */
  pongReceived(session: Http2Session, word: number): void;
  settingsReceived(session: Http2Session): void;
  goAwayReceived(session: Http2Session, lastStreamId: number, code: number, debug: string): void;
  /** The last open stream closed. */
  lastStreamClosed(session: Http2Session): void;
  /**
   * Called exactly once, last, when the connection has closed. A client's streams have been aborted; a server's may be
   * aborted in later slices.
   *
   * @param error - the network error; undefined for a clean close.
   */
  sessionClosed(session: Http2Session, error: NetworkError | undefined): void;
}

export interface SessionOptions {
  readonly role: "server" | "client";
  readonly owner: SessionOwner;
  readonly clock: Clock;
  readonly limits: Http2Limits;
  readonly pool: BufferPool;
  readonly flushQueue: FlushQueue;
  /** Absent in a client. */
  readonly sharedSending?: SharedSending;
  /** Absent: all received frames are handled immediately. */
  readonly inputBudget?: InputBudget;
}
