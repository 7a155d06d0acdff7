/** What the client budget charges, and the values that its parts share. */
import type { Address } from "../platform/address.ts";
import type { TlsIdentity } from "../platform/network.ts";
import type { Share } from "../platform/slicer.ts";

/** Shares of the client budget. */
export const levels = {
  /** The most that the recent grants of a queue may hold. */
  step: 1 / 8,
  /** Watch backlogs are limited above it. */
  half: 1 / 2,
  /** A connection that has a grant in a queue waits from here, and eviction stops here. */
  shared: 5 / 8,
  /** Messages wait, and stalled holders are evicted. */
  full: 3 / 4,
  /** Responses that hold their request wait too. */
  releasing: 13 / 16,
  /** Watchers without a backlog wait too. */
  critical: 7 / 8,
} as const;

/**
 * The part of a budget that sizes what must not grow with the machine. Streams, handshakes and chunks are objects on V8's heap,
 * which has a ceiling of its own. Pooled buffers are not charged.
 */
export function baseBytesOf(limitBytes: number): number {
  return Math.min(limitBytes, 512 * 1024 * 1024);
}

/**
 * Each queue may hold this much at any level. Stalled holders that have less together block nothing.
 * It is at most 16 MiB, because grants within it do not wait for a step, and so are not paced.
 */
export function guaranteedBytesOf(limitBytes: number): number {
  return baseBytesOf(limitBytes) / 32;
}

export const checkPeriodMs = 100;
/** A holder is stalled when its client has moved less than {@link progressBytesMin} in this time. */
export const stallMs = 1000;
export const progressBytesMin = 16 * 1024;
/** The work of resuming or ending one holder. */
export const holderUnits = 16;

/** A message up to this size never waits for other connections, and a holder of no more is evicted last. */
export const smallBytesMax: number = 16 * 1024;

export interface Holder {
  /** A stream is one call or HTTP request. A connection holds socket buffers, and is evicted only after streams. */
  readonly kind: "stream" | "connection";
  readonly remote: Address;
  readonly tls: TlsIdentity | undefined;
  /** The method or URL path of a stream, for the log. */
  readonly path: string | undefined;
  /** Unlike a watch, it cannot resume after an eviction. */
  readonly isUnary?: boolean;
  /** Identifies the HTTP/2 connection of a stream. */
  readonly session?: object | undefined;
  /** The identity that is charged for producing and sending its response. Without one, that work never waits for a turn. */
  share?: Share | undefined;
  /** The memory that `ClientBudget.update` charges. */
  readonly heldBytes: number;
  /** The size of the chunks that it has charged with `ClientBudget.retain`. */
  readonly queuedBytes: number;
  /** @returns the bytes that the client has read or sent since the last call; Infinity if it is waiting for the server. */
  takeProgress(): number;
  /** For how long {@link takeProgress} can report nothing although the client reads steadily. Default 0. */
  readonly progressDelayMs?: number;
  /** Sends a PING if its client has been quiet, at most once per interval. */
  probe?(intervalMs?: number): void;
  /** Its client has sent nothing since a {@link probe}. */
  readonly isSilent?: boolean;
  /** Releases its memory and ends with an error that clients retry. */
  terminate(): void;
  /** Like {@link terminate}, and tells the client that the request has not run. */
  refuse?(): void;
}

/** Whether this much memory is available to every stream at any time, without a reservation. */
export function isSmall(bytes: number): boolean {
  return bytes <= smallBytesMax;
}
