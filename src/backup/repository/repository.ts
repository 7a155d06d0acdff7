/** A backup repository as its readers see it. The format is specified in docs/reference/backup-format.md. */
import type { ObjectStore } from "../store/object-store.ts";

export const formatVersion = 1;

export interface Repository {
  readonly store: ObjectStore;
  /** age identities for encrypted objects. */
  readonly identities: readonly string[];
  /** The ID or number of the only timeline to read. */
  readonly timeline?: string | undefined;
}

/** The state after the Raft entry `index`, which was applied no later than `timeMs`. */
export interface Point {
  readonly index: number;
  readonly revision: number;
  /** Milliseconds since 1970. */
  readonly timeMs: number;
}

export function pointOf({ index, revision, timeMs }: Point): Point {
  return { index, revision, timeMs };
}

export function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

export function describePoint({ revision, timeMs }: Point): string {
  return `revision ${revision} at ${formatTime(timeMs)}`;
}
