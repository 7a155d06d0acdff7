/**
 * Keeps the index and the leases that the verification of a received database has built, until its installation takes them.
 * They are only a cache: without them the installation reads the file again.
 *
 * The installed file need not be the one that was verified last, because the transport keeps an existing file of the same index.
 * So the state is bound to the file's identity, which a rename preserves.
 */
import type { PreparedLeases } from "../../../lease/lessor.ts";
import type { LoadedIndex } from "../../../mvcc/restore.ts";
import type { Clock, Timer } from "../../../platform/clock.ts";
import type { FileStatus } from "../../../platform/disk.ts";

/** Raft may ignore the snapshot, and the index is as large as the member's own. */
const KEPT_MS_MAX = 10_000;

export interface LoadedState {
  readonly leases: PreparedLeases;
  readonly keys: LoadedIndex;
}

export class VerifiedState {
  readonly #clock: Clock;
  #kept: { readonly identity: string; readonly state: LoadedState; readonly expiry: Timer } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param index - of the snapshot. */
  keep(index: number, file: FileStatus, state: LoadedState): void {
    this.drop();
    const expiry = this.#clock.setTimer(() => this.drop(), KEPT_MS_MAX);
    this.#kept = { identity: identityOf(index, file), state, expiry };
  }

  /** Keeps nothing afterward. @returns undefined unless the state was built from this file. */
  take(index: number, file: FileStatus): LoadedState | undefined {
    const kept = this.#kept;
    this.drop();
    return kept?.identity === identityOf(index, file) ? kept.state : undefined;
  }

  drop(): void {
    this.#kept?.expiry.cancel();
    this.#kept = undefined;
  }
}

/** The time distinguishes files whose inode number is reused, or is not unique on their file system. */
function identityOf(index: number, { device, inode, size, modifiedMs }: FileStatus): string {
  return [index, device, inode, size, modifiedMs].join();
}
