/** What happened while clients wrote steadily, as plain data. Times are virtual milliseconds, and members have their machines' names. */
import type { LoadOperationKind } from "../plan/load.ts";

export interface OperationRecord {
  readonly kind: LoadOperationKind;
  readonly member: string;
  readonly startMs: number;
  /** Undefined if it has not finished. */
  endMs: number | undefined;
  /** Whether the operator transfers the leadership meanwhile. */
  readonly hasTransfer: boolean;
  /** The errors after which the operator started it over. */
  readonly errors: string[];
}

/** A time in which no small put of a client succeeded at this member. */
export interface WaitRecord {
  readonly member: string;
  readonly startMs: number;
  readonly endMs: number;
}

/** A moment at which a member's file had grown beyond its quota, or it had raised NOSPACE. */
export interface SpaceRecord {
  readonly member: string;
  readonly atMs: number;
  /** The file's size, as a share of its quota. */
  readonly share: number;
  readonly hasAlarm: boolean;
}

export interface LoadHistory {
  /** When the load stopped. */
  readonly endMs: number;
  /** The bytes that the steady writer's rate amounts to, and those of its successful puts. */
  readonly offeredBytes: number;
  readonly writtenBytes: number;
  readonly operations: readonly OperationRecord[];
  readonly waits: readonly WaitRecord[];
  readonly space: readonly SpaceRecord[];
  /** The Raft snapshots that a leader began to send. */
  readonly snapshots: readonly { readonly receiver: string; readonly atMs: number }[];
}
