/**
 * Downloads the database from one peer after another until an independent source confirms a copy. Two copies normally suffice.
 * If the peers are tied, what remains of this member's own database and WAL decides.
 */
import { join } from "node:path";
import { messageOf } from "../base/errors.ts";
import { methods } from "../client/methods.ts";
import { downloadSnapshot } from "../client/tools/snapshot-download.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { slicerOf } from "../platform/slicer.ts";
import { tryRemove } from "../platform/try-remove.ts";
import { markers } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import { checkDatabaseInSteps } from "../storage/bbolt/check.ts";
import { BoltDb } from "../storage/bbolt/db.ts";
import { tryReadWal } from "../storage/wal/wal-reader.ts";
import { salvageWal } from "../storage/wal/salvage.ts";
import { type ClusterAccess, type MemberReport, withClient } from "./cluster-health.ts";
import { CopyVote } from "./copy-vote.ts";
import { DatabaseCopy } from "./database-diff.ts";
import { containsRows } from "./salvaged-rows.ts";
import { DisagreementError } from "./source-check.ts";
import { replayWal } from "./wal-replay.ts";

/** The SHA-256 that ends a snapshot stream. */
const digestBytes = 32;

export interface DownloadParts {
  readonly platform: Platform;
  readonly log: Logger;
  readonly access: ClusterAccess;
  readonly memberDir: string;
  readonly walDir: string;
}

interface Download {
  readonly source: MemberReport;
  readonly path: string;
  readonly copy: DatabaseCopy;
}

export interface VerifiedCopy {
  readonly source: MemberReport;
  readonly path: string;
  /** Peers whose copy differs from this one. */
  readonly corrupt: readonly MemberReport[];
}

export class VerifiedDownload {
  readonly #parts: DownloadParts;
  readonly #vote = new CopyVote();
  readonly #downloads: Download[] = [];
  readonly #open: DatabaseCopy[] = [];
  readonly #paths: string[] = [];
  readonly #failures: string[] = [];

  constructor(parts: DownloadParts) {
    this.#parts = parts;
  }

  /**
   * @param sources - in order of preference.
   * @param isOnlyPeer - the cluster has no second peer that could ever confirm the copy.
   * @throws {Error} if no copy is confirmed.
   */
  async select(sources: readonly MemberReport[], isOnlyPeer: boolean): Promise<VerifiedCopy> {
    try {
      const { source, path, copy } =
        (await this.#selectByPeers(sources)) ?? (await this.#selectByLocalData(isOnlyPeer));
      const corrupt = this.#downloads
        .filter((other) => this.#vote.differ(copy, other.copy))
        .map((other) => other.source);
      return { source, path, corrupt };
    } finally {
      for (const copy of this.#open) copy.close();
    }
  }

  /** Removes the temporary files, including the selected copy unless it was renamed. */
  cleanUp(): void {
    const {
      platform: { disk },
      log,
    } = this.#parts;
    for (const path of this.#paths) if (disk.exists(path)) tryRemove(disk, path, log);
  }

  async #selectByPeers(sources: readonly MemberReport[]): Promise<Download | undefined> {
    for (const source of sources) {
      try {
        await this.#download(source);
      } catch (error) {
        this.#failures.push(`${source.name}: ${messageOf(error)}`);
        this.#parts.log.warn("failed to download a valid database from a peer", { peer: source.name, error });
      }
      const confirmed = this.#downloads.length > 1 ? this.#confirmed() : undefined;
      if (confirmed !== undefined) return confirmed;
    }
    return undefined;
  }

  async #selectByLocalData(isOnlyPeer: boolean): Promise<Download> {
    const {
      platform: { disk },
      memberDir,
    } = this.#parts;
    const failures = this.#failures.join("; ") || "no further peer with verified data is reachable";
    if (this.#downloads.length === 0) throw new Error(`no database could be downloaded: ${failures}`);
    const isIndependent = !new MemberFiles(disk, memberDir).has(markers.unverified);
    const hasSecond = this.#downloads.length > 1;
    const bySalvage = hasSecond && isIndependent ? await this.#confirmedBySalvage() : undefined;
    if (bySalvage !== undefined) return bySalvage;
    const replayed = await this.#replay();
    const confirmed = this.#confirmed();
    if (confirmed === undefined) throw new DisagreementError(this.#vote.describe(this.#downloads[0].copy) ?? failures);
    if (hasSecond || isOnlyPeer || (replayed?.revision ?? 0) >= confirmed.copy.revision) return confirmed;
    throw new Error(`no independent source confirms the database of ${confirmed.source.name}: ${failures}`);
  }

  #confirmed(): Download | undefined {
    return this.#preferred(this.#downloads.filter(({ copy }) => this.#vote.isConfirmed(copy)));
  }

  /** The member's corrupt database has one more vote for each row that it contains. */
  async #confirmedBySalvage(): Promise<Download | undefined> {
    const { platform, memberDir } = this.#parts;
    const path = join(memberDir, "snap", "db");
    const confirmed: Download[] = [];
    for (const download of this.#downloads) {
      const tied = this.#vote.tiedRows(download.copy);
      if (tied !== undefined && (await containsRows(platform.disk, path, tied))) confirmed.push(download);
    }
    return this.#preferred(confirmed);
  }

  /** The earliest download is preferred, because the later ones cover all of its revisions. */
  #preferred(confirmed: readonly Download[]): Download | undefined {
    // Freed pages can hold both variants of a row.
    return confirmed.find(({ copy }) => !confirmed.some((other) => this.#vote.differ(copy, other.copy)));
  }

  async #download(source: MemberReport): Promise<void> {
    const { disk, clock } = this.#parts.platform;
    const slicer = slicerOf(clock);
    const path = this.#temporaryPath();
    await download(this.#parts, source, path);
    const db = BoltDb.open(disk, path, { readOnly: true });
    try {
      const errors = await slicer.run("repair", checkDatabaseInSteps(db, slicer.meter));
      if (errors.length > 0) throw new Error(errors[0]);
    } finally {
      db.close();
    }
    const copy = new DatabaseCopy(disk, path, source.name);
    await this.#add(copy, String(source.id));
    this.#downloads.push({ source, path, copy });
  }

  /** @returns undefined when the WAL is corrupt or does not hold the whole history. */
  async #replay(): Promise<DatabaseCopy | undefined> {
    const { platform, walDir } = this.#parts;
    if (salvageWal(platform.disk, walDir).runs.at(0)?.first !== 0) return undefined;
    const contents = tryReadWal(platform.disk, walDir, { index: 0, term: 0 })?.contents;
    const committed = contents?.entries.filter(({ index }) => index <= contents.hardState.commit) ?? [];
    if (committed.length === 0) return undefined;
    const copy = await replayWal(platform, committed, this.#temporaryPath());
    await this.#add(copy, "WAL");
    return copy;
  }

  /** In slices, because the member must respond to its liveness probe. */
  async #add(copy: DatabaseCopy, origin: string): Promise<void> {
    const slicer = slicerOf(this.#parts.platform.clock);
    this.#open.push(copy);
    await slicer.run("repair", copy.checkRows(slicer.meter));
    this.#vote.add(copy, origin, await slicer.run("repair", this.#vote.compare(copy, slicer.meter)));
  }

  /** After a crash, the next start removes files whose name begins with `tmp`. */
  #temporaryPath(): string {
    const path = join(this.#parts.memberDir, "snap", `tmp.repair-${this.#paths.length}`);
    this.#paths.push(path);
    return path;
  }
}

async function download(
  { platform, log, access }: DownloadParts,
  { clientUrls, isLearner }: MemberReport,
  path: string,
): Promise<void> {
  const file = platform.disk.open(path, "createNew", 0o600);
  try {
    const { size } = await withClient(access, clientUrls, async (client) => {
      // After a linearizable read this peer has applied everything that the earlier downloads contain.
      if (!isLearner) await client.call(methods.memberList, { linearizable: true }, { timeoutMs: access.timeoutMs });
      return downloadSnapshot(client, file, { endpoint: clientUrls[0], log, clientLog: log, options: {} });
    });
    file.truncate(size - digestBytes);
    await file.sync();
  } finally {
    file.close();
  }
}
