/** A backup repository as its readers see it. The format is specified in docs/reference/backup-format.md. */
import { MissingObjectError, type ObjectStore } from "../store/object-store.ts";

export const formatVersion = 1;

export interface Repository {
  readonly store: ObjectStore;
  /** age identities for encrypted objects. */
  readonly identities: readonly string[];
  /** The ID or number of the only timeline to read. */
  readonly timeline?: string | undefined;
  /** The only cluster to restore, in hex. */
  readonly clusterId?: string | undefined;
  /** The name of a base or snapshot that the operator has selected. It is used whatever the evidence against it. */
  readonly base?: string | undefined;
}

/** The state after the Raft entry `index`, which was applied no later than `timeMs`. */
export interface Point {
  readonly index: number;
  readonly revision: number;
  /** Milliseconds since 1970. */
  readonly timeMs: number;
}

/** An object was read and is not what was written. Unlike a failed request, this is evidence of lost data. */
export class DamageError extends Error {
  override readonly name = "DamageError";
}

/** Whether the error proves that an object is missing or corrupt. */
export function isDamage(error: unknown): error is Error {
  return error instanceof DamageError || error instanceof MissingObjectError;
}

export function pointOf({ index, revision, timeMs }: Point): Point {
  return { index, revision, timeMs };
}

export function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

export function describePoint({ revision, timeMs }: Point): string {
  return Number.isNaN(timeMs) ? `revision ${revision}` : `revision ${revision} at ${formatTime(timeMs)}`;
}
