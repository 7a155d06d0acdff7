/** What the client budget charges, and the level up to which it admits more. */
import type { Address } from "../platform/address.ts";
import type { TlsIdentity } from "../platform/network.ts";
import type { Share } from "../platform/slicer.ts";

/** Above this share of the budget, messages wait and stalled holders are evicted. */
export const pressureShare: number = 3 / 4;

/** A message up to this size never waits for other connections, and a holder of no more is evicted last. */
export const reserveBytes: number = 16 * 1024;

export interface Holder {
  readonly remote: Address;
  readonly tls: TlsIdentity | undefined;
  /** The method or URL path. Undefined for a connection, which is evicted only after streams. */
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
  /** Its connection accepts no data, for any stream. */
  readonly waitsForConnection?: boolean;
  /** Asks its client for a sign of life. */
  probe?(): void;
  /** Its client has sent nothing since a {@link probe}. */
  readonly isSilent?: boolean;
  /** Releases its memory and ends with an error that clients retry. */
  terminate(): void;
}

/** Whether this much memory is available to every stream at any time. */
export function isReserved(bytes: number): boolean {
  return bytes <= reserveBytes;
}
