/**
 * Requests HashKV from members, over either port. Every request that can make a member scan its database goes through here.
 *
 * A quorate member scans in slices. An upstream member applies no write during a scan and cannot cancel one, so:
 *
 *   - it scans only if its database is small, or the caller permits it;
 *   - one member scans at a time, and the leader last;
 *   - after a timeout, no other scan starts while that one may still be running.
 */
import type { RevisionHash } from "../peer/handlers.ts";
import type { Clock } from "../platform/clock.ts";
import { sleep } from "../platform/sleep.ts";
import { EtcdError } from "../wire/errors.ts";

/** Requests the current revision without naming it, which always scans. */
export const PRESENT = 0;
/** Upstream scans this much in about 20 ms from the page cache. */
export const SMALL_DATABASE_BYTES_MAX = 32 << 20;
/** Time for a follower to apply a revision that it reported as a future one. */
const LAG_RETRY_MS = 200;
/** A scan that timed out is assumed to run for this many more timeouts. */
const TIMEOUTS_PER_ABANDONED_SCAN = 10;
/** A deadline may expire slightly early, on either side of the connection. */
const TIMEOUT_SHARE_MIN = 0.9;

export interface HashTarget {
  readonly id: bigint;
  readonly isLeader: boolean;
  readonly databaseBytes: number;
  /** The timeout of {@link hashKv}. */
  readonly timeoutMs: number;
  /** Probes the member once. Rejects if it is unreachable. */
  isUpstream(): Promise<boolean>;
  /** Sends one request. @throws {EtcdError} `compacted`, `futureRevision`. */
  hashKv(revision: number): Promise<RevisionHash>;
}

export interface HashRequest<Target> {
  readonly revision: number;
  /**
   * The members are compacted at `revision`, but the hash of their current data is wanted. For that revision a member
   * returns the hash that its compaction cached, which refers to the previous compact revision.
   */
  readonly bypassesCache?: boolean;
  /** Permits the request on a large upstream member: the verdict justifies a scan, or the hash is known to be cached. */
  readonly mayScan: boolean;
  /** If given, all members are asked in turn, and only until it returns true. */
  readonly isEnough?: (responses: readonly HashResponse<Target>[]) => boolean;
}

export interface HashResponse<Target = HashTarget> {
  readonly target: Target;
  /** The requested revision. */
  readonly revision: number;
  readonly hash: RevisionHash | undefined;
  /** Why there is no hash. */
  readonly error?: unknown;
}

/** The request was not sent, because the scan would block a large upstream member. */
export class ScanOmitted extends Error {
  override readonly name = "ScanOmitted";

  constructor() {
    super("a scan would block the writes of upstream etcd");
  }
}

/** Whether a scan of this member needs {@link HashRequest.mayScan}. False if it is unreachable. */
export async function isCostlyToScan(target: HashTarget): Promise<boolean> {
  return target.databaseBytes > SMALL_DATABASE_BYTES_MAX && (await target.isUpstream().catch(() => false));
}

export function hasReason(error: unknown, reason: "compacted" | "futureRevision"): boolean {
  return error instanceof EtcdError && error.reason === reason;
}

/** A member or a command has one collector, so that the rules also hold between its concurrent and repeated comparisons. */
export class HashCollector {
  readonly clock: Clock;
  #lastScan: Promise<unknown> = Promise.resolve();
  #suspendedUntilMs = -Infinity;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Never rejects. @returns the responses of the members that were asked, in the order of `targets`. */
  async collect<Target extends HashTarget>(
    targets: readonly Target[],
    request: HashRequest<Target>,
  ): Promise<HashResponse<Target>[]> {
    const responses: HashResponse<Target>[] = [];
    const ask = async (target: Target): Promise<void> => void responses.push(await this.#ask(target, request));
    const queue = targets
      .toSorted((a, b) => Number(a.isLeader) - Number(b.isLeader))
      .map((target) => ({ target, isUpstream: target.isUpstream().catch(() => false) }));
    const { isEnough } = request;
    const concurrent = queue.map(async ({ target, isUpstream }) => {
      if (isEnough === undefined && !(await isUpstream)) await ask(target);
    });
    for (const { target, isUpstream } of queue) {
      if (isEnough?.(responses) === true) break;
      if (isEnough !== undefined || (await isUpstream)) await ask(target);
    }
    await Promise.all(concurrent);
    return responses.sort((a, b) => targets.indexOf(a.target) - targets.indexOf(b.target));
  }

  async #ask<Target extends HashTarget>(target: Target, request: HashRequest<Target>): Promise<HashResponse<Target>> {
    const { revision, bypassesCache = false, mayScan } = request;
    try {
      if (!mayScan && (await isCostlyToScan(target))) throw new ScanOmitted();
      const hash = await this.#send(target, revision).catch(async (error: unknown) => {
        if (!hasReason(error, "futureRevision")) throw error;
        await sleep(this.clock, LAG_RETRY_MS);
        return this.#send(target, revision);
      });
      const isCached = bypassesCache && hash.compactRevision < revision;
      if (!isCached || hash.currentRevision !== revision) return { target, revision, hash };
      const present = await this.#send(target, PRESENT);
      // Before 3.6, only the header reports the hashed revision.
      return {
        target,
        revision,
        hash: (present.hashRevision || present.currentRevision) === revision ? present : hash,
      };
    } catch (error) {
      return { target, revision, hash: undefined, error };
    }
  }

  async #send(target: HashTarget, revision: number): Promise<RevisionHash> {
    if (!(await target.isUpstream())) return target.hashKv(revision);
    const scan = this.#lastScan.then(() => this.#scanUpstream(target, revision));
    this.#lastScan = scan.catch(() => undefined);
    return scan;
  }

  async #scanUpstream(target: HashTarget, revision: number): Promise<RevisionHash> {
    const startedMs = this.clock.monotonic();
    if (startedMs < this.#suspendedUntilMs) throw new Error("an earlier scan timed out and may still be running");
    try {
      return await target.hashKv(revision);
    } catch (error) {
      const nowMs = this.clock.monotonic();
      if (nowMs - startedMs >= TIMEOUT_SHARE_MIN * target.timeoutMs)
        this.#suspendedUntilMs = nowMs + TIMEOUTS_PER_ABANDONED_SCAN * target.timeoutMs;
      throw error;
    }
  }
}
