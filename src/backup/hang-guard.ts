/** While a backup holds the database, compactions free nothing. A volume that hangs must not fill the quota that way. */
import type { Timer } from "../platform/clock.ts";
import type { Member } from "../server/contract/member.ts";
import { blocksWrites } from "../storage/backend/stalled-reader.ts";

const checkPeriodMs = 1_000;
const stalledMsMin = 30_000;

export interface GuardedJob {
  readonly member: Member;
  readonly signal: AbortSignal;
  readonly onProgress?: () => void;
}

/** Call before each read or write. @throws the reason of an abort. */
export function noteProgress({ signal, onProgress }: GuardedJob): void {
  signal.throwIfAborted();
  onProgress?.();
}

/** Settles like `work`, or rejects once it has stalled and writes need the space. Its signal is then aborted, but it may never end. */
export function unlessHung<Job extends GuardedJob, T>(job: Job, work: (job: Job) => Promise<T>): Promise<T> {
  const { backend, spaceGate, platform } = job.member;
  const { clock, log } = platform;
  const aborting = new AbortController();
  const sizeBefore = backend.sizeInUse;
  let progressMs = clock.monotonic();
  let ticker: Timer | undefined;
  const hung = new Promise<never>((_, reject) => {
    ticker = clock.setTicker(() => {
      const { sizeInUse } = backend;
      if (clock.monotonic() - progressMs < stalledMsMin) return;
      if (!blocksWrites(sizeInUse - sizeBefore, sizeInUse, spaceGate.ordinaryWriteLimit)) return;
      const error = new Error(
        "the volume of the backup does not respond, and writes need the space that the backup holds",
      );
      // The caller reports the error only after it has removed its files from that volume.
      log.withCaller("backup/hang-guard.ts").error("abandoned a stalled backup", { error });
      aborting.abort(error);
      reject(error);
    }, checkPeriodMs);
  });
  const signal = AbortSignal.any([job.signal, aborting.signal]);
  const working = work({ ...job, signal, onProgress: () => (progressMs = clock.monotonic()) });
  return Promise.race([working, hung]).finally(() => ticker?.cancel());
}
