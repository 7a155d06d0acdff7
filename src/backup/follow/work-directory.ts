/** The follower's own files: the replica, and the unencrypted copies of a base. */
import { join } from "node:path";
import { digestSize } from "../../offline/inspect/snapshot-digest.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { spaceForBackup } from "../publish-snapshot.ts";
import { isRequest } from "../repository/segment.ts";
import type { MemberEndpoint } from "./member-endpoint.ts";
import type { MemberWal } from "./member-wal.ts";
import { Replica } from "./replica.ts";

/** A member may apply an entry before it has written it. */
const walWait = { attempts: 50, pauseMs: 100 };

export class WorkDirectory {
  readonly scratchDir: string;
  readonly #platform: Platform;
  readonly #path: string;
  readonly #replicaPath: string;

  /** @param path - exists, and is locked. */
  constructor(platform: Platform, path: string) {
    this.scratchDir = join(path, "base.tmp");
    this.#platform = platform;
    this.#path = path;
    this.#replicaPath = join(path, "replica.db");
  }

  /** Undefined if there is none. @throws {ReplicaError} */
  async openReplica(): Promise<Replica | undefined> {
    if ((await this.#platform.disk.statAsync(this.#replicaPath)) === undefined) return undefined;
    return Replica.open(this.#platform, this.#replicaPath);
  }

  /** Downloads a snapshot. The caller has checked that there is no replica. */
  async createReplica(endpoint: MemberEndpoint, wal: MemberWal, signal: AbortSignal): Promise<Replica> {
    let replica: Replica | undefined;
    try {
      await endpoint.download(this.#replicaPath, signal);
      await this.#removeDigest();
      replica = await Replica.open(this.#platform, this.#replicaPath);
      await replica.begin(await this.#lastRequest(wal, replica));
      return replica;
    } catch (error) {
      await replica?.close();
      await this.removeReplica();
      throw error;
    }
  }

  /** Removes what an interrupted base has left. No base may be running. */
  removeScratch(): Promise<void> {
    return this.#platform.disk.removeAsync(this.scratchDir, { recursive: true });
  }

  removeReplica(): Promise<void> {
    return this.#platform.disk.removeAsync(this.#replicaPath, { recursive: true });
  }

  /**
   * The member may share the disk, so nothing is downloaded that could fill it.
   *
   * @param includesReplica - a replica will be created before the base.
   * @throws {Error}
   */
  async requireSpace(databaseBytes: number, includesReplica: boolean): Promise<void> {
    const free = (await this.#platform.disk.volume(this.#path))?.freeBytes ?? Infinity;
    const required = spaceForBackup(databaseBytes) + (includesReplica ? databaseBytes : 0);
    if (free >= required) return;
    throw new Error(
      `no space in ${this.#path}: ${free} bytes are free, and a database of ${databaseBytes} bytes needs ${required}`,
    );
  }

  async #removeDigest(): Promise<void> {
    const file = await this.#platform.disk.openAsync(this.#replicaPath, "write");
    try {
      await file.truncateAsync(file.size() - digestSize);
    } finally {
      await file.closeAsync();
    }
  }

  /** Undefined if a received snapshot has replaced it. */
  async #lastRequest(wal: MemberWal, { position }: Replica): Promise<Entry | undefined> {
    for (let index = position.index, attempts = 0; index > 0;) {
      const entries = await wal.follow(index, 1, position);
      if (entries === undefined) break;
      if (entries.length > 0 && isRequest(entries[0])) return entries[0];
      if (entries.length > 0) index--;
      else if (++attempts < walWait.attempts) await sleep(this.#platform.clock, walWait.pauseMs);
      else throw new Error(`the WAL in ${wal.directory} lacks entry ${index}, which the member has applied`);
    }
    return undefined;
  }
}
