/**
 * Compares the databases of all sources, so that a recovery does not copy a flipped bit to every new member. WALs that still
 * start at index 1 are replayed in memory and count as one more source.
 */
import { join } from "node:path";
import { CorruptionError } from "../../base/corruption.ts";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { VirtualDrive } from "../../platform/virtual/drive.ts";
import { memoryDisk } from "../../platform/virtual/memory-disk.ts";
import { CopyVote } from "../../repair/copy-vote.ts";
import { DatabaseCopy } from "../../repair/database-diff.ts";
import { replayWal } from "../../repair/wal-replay.ts";
import { markers } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import type { WalPosition } from "../../storage/wal/salvage.ts";
import { selectSource } from "./select-source.ts";
import { entriesOf } from "./planner.ts";
import type { DatabaseInfo, Source } from "./source.ts";

/** The WAL of a larger database is not replayed, because the result is held in memory. */
const replayBytesMax = 256 << 20;

export interface SourceComparison {
  /** Databases that cannot be decoded or that a majority contradicts, with the reason. */
  readonly corrupt: ReadonlyMap<DatabaseInfo, string>;
  /** Differences for which there is no majority. */
  readonly disputes: readonly string[];
  /** Databases whose revisions all match a second source. */
  readonly verified: ReadonlySet<DatabaseInfo>;
}

interface Candidate {
  /** Undefined for the replayed WAL. */
  readonly database: DatabaseInfo | undefined;
  readonly copy: DatabaseCopy;
  /** Undefined for a backup or an unverified snapshot, which is a copy of an unknown member's database. */
  readonly origin: string | undefined;
}

export async function compareSources(platform: Platform, sources: readonly Source[]): Promise<SourceComparison> {
  const local = sources.filter(({ isHere }) => isHere);
  const comparer = new Comparer();
  try {
    for (const source of local) for (const database of source.databases) comparer.open(platform.disk, source, database);
    const result = comparer.result();
    const isDecided = (database: DatabaseInfo): boolean =>
      result.verified.has(database) || result.corrupt.has(database);
    if (local.every(({ databases }) => databases.every(isDecided))) return result;
    const copy = await replay(platform, local).catch((error: unknown) =>
      platform.log.warn("failed to replay the WAL", { error }),
    );
    if (copy !== undefined) comparer.add({ database: undefined, copy, origin: "WAL" });
    return comparer.result();
  } finally {
    comparer.close();
  }
}

/** Removes the corrupt databases from `source` and adds their reasons to its `damage`. */
export function withoutCorrupt(source: Source, { corrupt }: SourceComparison): Source {
  return {
    ...source,
    databases: source.databases.filter((database) => !corrupt.has(database)),
    damage: [...source.damage, ...source.databases.flatMap((database) => corrupt.get(database) ?? [])],
  };
}

class Comparer {
  readonly #vote = new CopyVote();
  readonly #candidates: Candidate[] = [];
  readonly #unreadable = new Map<DatabaseInfo, string>();

  open(disk: Disk, source: Source, database: DatabaseInfo): void {
    const name = database.name ?? database.path;
    let copy: DatabaseCopy | undefined;
    try {
      copy = new DatabaseCopy(disk, database.path, name);
      runToCompletion(copy.checkRows(new WorkMeter(Infinity)));
    } catch (error) {
      copy?.close();
      if (!(error instanceof CorruptionError)) throw error;
      this.#unreadable.set(database, `${name}: ${error.message}`);
      return;
    }
    const isDerived =
      source.kind === "backup" || new MemberFiles(disk, join(database.path, "..", "..")).has(markers.unverified);
    this.add({ database, copy, origin: isDerived ? undefined : String(source.memberId ?? source.name) });
  }

  add(candidate: Candidate): void {
    this.#candidates.push(candidate);
    const disputes = runToCompletion(this.#vote.compare(candidate.copy, new WorkMeter(Infinity)));
    this.#vote.add(candidate.copy, candidate.origin, disputes);
  }

  result(): SourceComparison {
    const vote = this.#vote;
    const confirmed = this.#candidates.filter(({ copy }) => vote.isConfirmed(copy));
    const result = {
      corrupt: new Map(this.#unreadable),
      disputes: new Array<string>(),
      verified: new Set<DatabaseInfo>(),
    };
    for (const candidate of this.#candidates) {
      const { database, copy } = candidate;
      if (database === undefined) continue;
      const difference = confirmed.includes(candidate) ? undefined : vote.describe(copy);
      if (difference === undefined) {
        if (this.#candidates.some((other) => isIndependentWitness(other, candidate))) result.verified.add(database);
        continue;
      }
      const isOutvoted = confirmed.some((other) => vote.differ(copy, other.copy));
      if (isOutvoted) result.corrupt.set(database, difference);
      else result.disputes.push(difference);
    }
    return result;
  }

  close(): void {
    for (const { copy } of this.#candidates) copy.close();
  }
}

/** Whether `witness` has every revision of `candidate`, and cannot be a copy of it. */
function isIndependentWitness(witness: Candidate, candidate: Candidate): boolean {
  const isIndependent = witness.origin !== undefined && witness.origin !== candidate.origin;
  return isIndependent && witness.copy.revision >= candidate.copy.revision;
}

/** Replays up to the newest entry that a database has applied, which is therefore committed. */
async function replay(platform: Platform, sources: readonly Source[]): Promise<DatabaseCopy | undefined> {
  const databases = sources.flatMap((source) => source.databases);
  const fromWal = selectSource(sources.map((source) => ({ ...source, databases: [] })));
  const isTooLarge = databases.some(({ sizeBytes }) => sizeBytes > replayBytesMax);
  if (fromWal.best === undefined || isTooLarge) return undefined;
  const entries = entriesOf(platform.disk, fromWal.best, fromWal);
  const isInWal = ({ index, term }: WalPosition): boolean => index > 0 && entries.at(index - 1)?.term === term;
  const applied = databases.map(({ position }) => position).filter(isInWal);
  if (applied.length === 0) return undefined;
  const disk = memoryDisk(new VirtualDrive({ seed: 0 }), platform.clock);
  return replayWal({ ...platform, disk }, entries.slice(0, Math.max(...applied.map(({ index }) => index))), "/db");
}
