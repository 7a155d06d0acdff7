/**
 * The free space that the follower leaves to its member on a volume that they share. etcd exits when a write finds the volume full.
 *
 *     WAL                  etcd preallocates a segment at once, and writes on while the follower reacts
 *     database             a defragmentation and a received snapshot each write a second copy; until then, an encryption may use it
 *     growth to the quota  of the database and the WAL; only a repository leaves this too, because backups are not deleted to make space
 */
import { dirname, join } from "node:path";
import { humanSize } from "../../base/human-size.ts";
import type { Disk, VolumeSpace } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";

const walBytes = 128 << 20;
/** Work starts only with this much to spare, so that ordinary writes do not interrupt it. */
const headroomBytes = 32 << 20;
/** The growth to the quota is reserved only on a volume that can hold it within this share. Otherwise no backup would fit. */
const growthShareMax = 0.8;
/** An older temporary file is left over, and not a copy in progress. */
const copyAgeMsMax = 60_000;
/** Btrfs subvolumes, ZFS datasets and overlays share a pool, but not a device ID. They report the same free space. */
const samePoolBytes = 1 << 20;
/** After a defragmentation or a deletion, the file system may report the freed space late. */
const settling = { attempts: 10, pauseMs: 100 };

export class SpaceError extends Error {
  override readonly name = "SpaceError";
}

interface Volume extends VolumeSpace {
  readonly device: number;
}

interface Budget extends VolumeSpace {
  /** 0 if the member does not use the volume. */
  readonly reserveBytes: number;
  /** Undefined if the database is on another volume. */
  readonly databaseBytes: number | undefined;
}

export class MemberReserve {
  readonly #platform: Pick<Platform, "disk" | "clock">;
  readonly #snapDir: string;
  readonly #walDir: string;

  constructor(
    platform: Pick<Platform, "disk" | "clock">,
    member: { readonly dataDir: string; readonly walDir: string },
  ) {
    this.#platform = platform;
    this.#snapDir = join(member.dataDir, "member", "snap");
    this.#walDir = member.walDir;
  }

  /**
   * @param briefBytes - those of `bytes` that may use the space for the member's copy, and are deleted if that begins.
   * @throws {SpaceError} unless `bytes` more in `directory` leave the reserve.
   */
  async require(directory: string, bytes: number, briefBytes = 0): Promise<void> {
    const budget = await this.#budget(directory, briefBytes);
    const error = budget && spaceError(directory, budget, bytes + headroomBytes);
    if (error !== undefined) throw error;
  }

  /** For files that stay. @throws {SpaceError} if the member would lack the space to reach its quota. */
  async requireLasting(directory: string, bytes: number, quotaBytes: number): Promise<void> {
    const budget = await this.#budget(directory);
    if (budget === undefined || budget.reserveBytes === 0) return;
    const growthBytes = Math.max(0, quotaBytes - (budget.databaseBytes ?? quotaBytes));
    // Large values grow the WAL as much as the database before a Raft snapshot lets etcd purge it.
    const forQuota = [2 * growthBytes + walBytes, growthBytes + walBytes].find(
      (each) => each <= growthShareMax * budget.totalBytes,
    );
    const error =
      spaceError(directory, { ...budget, reserveBytes: budget.reserveBytes + headroomBytes }, bytes) ??
      spaceError(
        directory,
        { ...budget, reserveBytes: forQuota ?? 0 },
        bytes,
        ` to reach its quota of ${humanSize(quotaBytes)}`,
      );
    if (error !== undefined) throw error;
  }

  /** Defined if the volume of `directory` has less free space than the reserve. */
  async shortage(directory: string, briefBytes = 0): Promise<SpaceError | undefined> {
    const budget = await this.#budget(directory, briefBytes);
    return budget && spaceError(directory, budget, 0);
  }

  /** As {@link shortage}, but waits a moment for it to end while the WAL has space. */
  async lastingShortage(directory: string): Promise<SpaceError | undefined> {
    for (let attempt = 1; ; attempt++) {
      const budget = await this.#budget(directory);
      if (budget === undefined) return undefined;
      const error = spaceError(directory, budget, 0);
      if (error === undefined || budget.freeBytes < walBytes || attempt === settling.attempts) return error;
      await sleep(this.#platform.clock, settling.pauseMs);
    }
  }

  async isDefragmenting(): Promise<boolean> {
    return (await this.#copySizes(/^db\.tmp\./)).length > 0;
  }

  /** Undefined if the file system does not report its space. */
  async #budget(directory: string, briefBytes = 0): Promise<Budget | undefined> {
    const { disk } = this.#platform;
    const [own, data, wal] = await Promise.all(
      [directory, this.#snapDir, this.#walDir].map((path) => volumeOf(disk, path)),
    );
    if (own === undefined) return undefined;
    if (!isSame(own, data)) return { ...own, reserveBytes: isSame(own, wal) ? walBytes : 0, databaseBytes: undefined };
    // The file, and not the member's status, because a member does not respond while it defragments.
    const databaseBytes = (await disk.statAsync(join(this.#snapDir, "db")))?.size ?? 0;
    // A copy in progress uses the reserve for its purpose.
    const copies = await this.#copySizes(/^(db\.tmp\.|tmp)|\.snap\.db$/);
    const usedBytes = copies.length === 0 ? briefBytes : Math.max(...copies);
    return { ...own, reserveBytes: walBytes + Math.max(0, databaseBytes - usedBytes), databaseBytes };
  }

  async #copySizes(pattern: RegExp): Promise<number[]> {
    const { disk, clock } = this.#platform;
    // A restore may remove the directory at any time.
    const names = await disk.listAsync(this.#snapDir).catch(() => []);
    const files = await Promise.all(
      names.filter((name) => pattern.test(name)).map((name) => disk.statAsync(join(this.#snapDir, name))),
    );
    return files.flatMap((file) =>
      file !== undefined && clock.now() - file.modifiedMs < copyAgeMsMax ? file.size : [],
    );
  }
}

/** The volume on which `path` is, or would be created. */
async function volumeOf(disk: Disk, path: string): Promise<Volume | undefined> {
  const status = await disk.statAsync(path);
  if (status === undefined) return path === dirname(path) ? undefined : volumeOf(disk, dirname(path));
  const space = await disk.volume(path);
  return space && { ...space, device: status.device };
}

function isSame(own: Volume, other: Volume | undefined): boolean {
  if (other === undefined) return false;
  return own.device === other.device || Math.abs(own.freeBytes - other.freeBytes) < samePoolBytes;
}

function spaceError(
  directory: string,
  { freeBytes, reserveBytes }: Budget,
  bytes: number,
  purpose = "",
): SpaceError | undefined {
  if (freeBytes >= reserveBytes + bytes) return undefined;
  const needs = [
    ...(reserveBytes > 0 ? [`${humanSize(reserveBytes)} must stay free for etcd${purpose}`] : []),
    ...(bytes > 0 ? [`the backup needs ${humanSize(bytes)}`] : []),
  ];
  return new SpaceError(
    `no space in ${directory}: ${humanSize(freeBytes)} are free, but ${needs.join(", and ")}; free some, or use another volume`,
  );
}
