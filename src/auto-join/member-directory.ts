/** The data directory as auto-join sees it: whether it holds data, its quarantine, and the installation of a restore. */
import { dirname, join, resolve } from "node:path";
import { isKnown, type Origin, writeOrigin } from "../backup/repository/origin.ts";
import { CorruptionError } from "../base/corruption.ts";
import type { Platform } from "../platform/platform.ts";
import { linkFiles, quarantineMember, revertWalRename } from "../repair/quarantine.ts";
import { throwMissingWal } from "../server/bootstrap/data-dir.ts";
import { rejectUnfinishedRestore, unfinishedWalDir } from "../server/bootstrap/interrupted-restore.ts";
import { hasWal } from "../server/bootstrap/stored-identity.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import { readConsistentIndex } from "../storage/backend/schema.ts";
import { isBlank } from "../storage/bbolt/blank-file.ts";
import { BoltDb } from "../storage/bbolt/db.ts";
import { markers, records, type Superseded } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import { hasJoinRecord, type JoinRecord, readJoinRecord, writeJoinRecord } from "./join-record.ts";
import { JoinBlockedError } from "./join-blocked.ts";

export type UnusableContents =
  | { readonly kind: "empty" }
  | { readonly kind: "removed"; readonly rejoinAtMs: number }
  | { readonly kind: "superseded"; readonly error: JoinBlockedError };

export class MemberDirectory {
  readonly memberDir: string;
  /** Where a restore is built, because the data directory may hold quarantined data. */
  readonly staging: { readonly dataDir: string; readonly walDir: string | undefined };
  /** The restored `member` directory, next to its final name. A join record in it commits the restore. */
  readonly #restoredDir: string;
  readonly #files: MemberFiles;
  readonly #platform: Platform;
  readonly #dataDir: string;
  /** Undefined if the WAL is in `member/wal`. It may be a mount point or a symbolic link, so it is never renamed. */
  readonly #walDir: string | undefined;

  constructor({ dataDir, walDir }: MemberConfig, platform: Platform) {
    this.#platform = platform;
    this.#dataDir = dataDir;
    this.memberDir = join(dataDir, "member");
    this.#files = new MemberFiles(platform.disk, this.memberDir);
    this.#restoredDir = join(dataDir, "auto-join.restored");
    this.#walDir = walDir === undefined || resolve(walDir) === resolve(this.memberDir, "wal") ? undefined : walDir;
    this.staging = {
      dataDir: join(dataDir, "auto-join.restoring"),
      walDir: this.#walDir && join(this.#walDir, "auto-join.staged"),
    };
  }

  get record(): JoinRecord {
    return readJoinRecord(this.#platform.disk, this.memberDir);
  }

  set record(record: JoinRecord) {
    writeJoinRecord(this.#platform.disk, this.memberDir, record);
  }

  /**
   * Completes or discards an interrupted restore of auto-join first.
   *
   * @throws {StartError} for data without a WAL, whose volume may only be unmounted.
   */
  inspect(): UnusableContents | { readonly kind: "data" } {
    const { disk } = this.#platform;
    this.settleRestore();
    revertWalRename(disk, { dataDir: this.#dataDir, walDir: this.#walDir });
    rejectUnfinishedRestore(disk, this.#dataDir);
    const superseded = this.#files.list(markers.superseded).at(0);
    if (superseded !== undefined) return { kind: "superseded", error: this.#supersededError(superseded) };
    const rejoinAtMs = this.#files.list(markers.removed).at(0);
    if (rejoinAtMs !== undefined) return { kind: "removed", rejoinAtMs };
    if (this.hasWal) return { kind: "data" };
    if (!this.#hasAppliedEntries()) return { kind: "empty" };
    const walDir = this.#walDir ?? join(this.memberDir, "wal");
    // Startup completes an interrupted `etcdutl snapshot restore`.
    if (!disk.exists(walDir) && disk.exists(unfinishedWalDir(walDir))) return { kind: "data" };
    return throwMissingWal(join(this.memberDir, "snap"), walDir);
  }

  /** For advice: everything that must be moved away to make the member empty. A WAL alone can rebuild the data. */
  get paths(): string {
    return this.#walDir === undefined ? this.#dataDir : `${this.#dataDir} and ${this.#walDir}`;
  }

  get hasWal(): boolean {
    return hasWal(this.#platform.disk, this.#dataDir, this.#walDir);
  }

  /** @param rejoinAtMs - the earliest time to join again, in milliseconds since 1970. */
  markRemoved(rejoinAtMs = 0): void {
    this.#files.set(markers.removed, rejoinAtMs);
  }

  /** Records the origin of the cluster that has admitted this member, in place of that of an earlier admission. */
  inheritOrigin(origin: Origin): void {
    if (isKnown(origin) || this.#files.hasRecord(records.origin))
      writeOrigin(this.#platform.disk, this.memberDir, origin);
  }

  /** @returns the new paths. */
  quarantine(): string[] {
    const { disk, clock } = this.#platform;
    return quarantineMember(disk, clock, { dataDir: this.#dataDir, walDir: this.#walDir });
  }

  /** Makes the restore in {@link staging} final. */
  commitRestore(record: JoinRecord): void {
    // A power failure may lose a directory that is moved to another parent, so that move precedes the commit.
    this.#rename(join(this.staging.dataDir, "member"), this.#restoredDir);
    writeJoinRecord(this.#platform.disk, this.#restoredDir, record);
    this.settleRestore();
  }

  /** Moves a committed restore into place, and deletes any other. */
  settleRestore(): void {
    const { disk } = this.#platform;
    const { dataDir, walDir } = this.staging;
    const staged = this.#restoredDir;
    if (hasJoinRecord(disk, staged) && !this.#hasAppliedEntries()) {
      // The record may not be durable yet if the process was killed while writing it.
      disk.syncDirectorySync(staged);
      if (walDir !== undefined && this.#walDir !== undefined && disk.exists(walDir))
        linkFiles(disk, walDir, this.#walDir, ".wal");
      disk.remove(this.memberDir, { recursive: true });
      this.#rename(staged, this.memberDir);
    }
    const leftovers = walDir === undefined ? [dataDir, staged] : [dataDir, staged, walDir, unfinishedWalDir(walDir)];
    for (const path of leftovers) if (disk.exists(path)) disk.remove(path, { recursive: true });
  }

  /** Only earlier releases write the marker. It is honored so that an upgrade revives no cluster. */
  #supersededError(superseded: Superseded): JoinBlockedError {
    const { clusterId, wasServing } = superseded;
    const loss = wasServing ? " while that was open to clients, and may lack its last writes" : "";
    return new JoinBlockedError(
      `cluster ${clusterId} has superseded this member's cluster${loss}`,
      `check that ${clusterId} runs and has the data that you want; then move ${this.paths} away or replace the volume, and ` +
        `restart this member. To keep this data instead, stop all members of ${clusterId}, move their data away, and ` +
        `delete ${this.#files.pathOf(markers.superseded, superseded)}`,
    );
  }

  #rename(from: string, to: string): void {
    const { disk } = this.#platform;
    disk.rename(from, to);
    for (const parent of new Set([dirname(to), dirname(from)])) disk.syncDirectorySync(parent);
  }

  /** An interrupted first start leaves a database without entries. An unreadable one may have had some. */
  #hasAppliedEntries(): boolean {
    const { disk } = this.#platform;
    const snapDir = join(this.memberDir, "snap");
    const path = join(snapDir, "db");
    if (disk.exists(snapDir) && disk.list(snapDir).some((name) => name.endsWith(".snap"))) return true;
    if (!disk.exists(path)) return false;
    const file = disk.open(path, "read");
    try {
      if (isBlank(file)) return false;
      const db = BoltDb.open(disk, path, { readOnly: true });
      try {
        return readConsistentIndex({ get: (bucket, key) => db.peek().bucket(bucket.bytes)?.get(key) }) > 0;
      } finally {
        db.close();
      }
    } catch (error) {
      if (error instanceof CorruptionError) return true;
      throw error;
    } finally {
      file.close();
    }
  }
}
