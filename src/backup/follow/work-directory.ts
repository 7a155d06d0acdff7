/** The follower's own files: the replica, and the unencrypted copies of a base. None is begun without the space for it. */
import { join } from "node:path";
import { digestSize } from "../../wire/snapshot-digest.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { isRequest } from "../repository/segment.ts";
import { abortWhen } from "./abort-when.ts";
import type { MemberEndpoint } from "./member-endpoint.ts";
import type { MemberReserve, SpaceError } from "./member-reserve.ts";
import type { MemberWal } from "./member-wal.ts";
import { Replica } from "./replica.ts";

/** A member may apply an entry before it has written it. */
const walWait = { attempts: 50, pauseMs: 100 };
const replicaName = "replica.db";

export interface WorkParts {
  readonly platform: Platform;
  readonly endpoint: MemberEndpoint;
  readonly reserve: MemberReserve;
  /** Exists, and is locked. */
  readonly workDir: string;
  /** Undefined for a bucket. */
  readonly repositoryDir: string | undefined;
  readonly isEncrypted: boolean;
}

export class WorkDirectory {
  readonly scratchDir: string;
  readonly #platform: Platform;
  readonly #parts: WorkParts;
  readonly #replicaPath: string;

  constructor(parts: WorkParts) {
    this.scratchDir = join(parts.workDir, "base.tmp");
    this.#platform = parts.platform;
    this.#parts = parts;
    this.#replicaPath = join(parts.workDir, replicaName);
  }

  /** Undefined if there is none. @throws {ReplicaError} */
  async openReplica(): Promise<Replica | undefined> {
    return (await this.hasReplica()) ? Replica.open(this.#platform, this.#replicaPath) : undefined;
  }

  async hasReplica(): Promise<boolean> {
    return (await this.#platform.disk.statAsync(this.#replicaPath)) !== undefined;
  }

  /** Downloads a snapshot. The caller has checked that there is no replica. */
  async createReplica(wal: MemberWal, signal: AbortSignal): Promise<Replica> {
    let replica: Replica | undefined;
    try {
      await this.download(this.#replicaPath, signal);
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

  /** A defragmentation blocks all of etcd's requests until every snapshot download has ended, so the download yields to it. */
  download(path: string, signal: AbortSignal): Promise<void> {
    const { endpoint, reserve } = this.#parts;
    const check = async (): Promise<Error | undefined> =>
      (await reserve.isDefragmenting())
        ? new Error("the download was ended, because the member defragments")
        : undefined;
    return abortWhen(this.#platform.clock, check, signal, (either) => endpoint.download(path, either));
  }

  /** Removes what an interrupted base or defragmentation has left. Neither may be running. */
  async removeScratch(): Promise<void> {
    const { disk } = this.#platform;
    const { workDir } = this.#parts;
    await disk.removeAsync(this.scratchDir, { recursive: true });
    for (const name of await disk.listAsync(workDir))
      if (name.startsWith(`${replicaName}.tmp.`)) await disk.removeAsync(join(workDir, name));
  }

  removeReplica(): Promise<void> {
    return this.#platform.disk.removeAsync(this.#replicaPath, { recursive: true });
  }

  /** @throws {SpaceError} */
  requireSpace(bytes: number): Promise<void> {
    return this.#parts.reserve.require(this.#parts.workDir, bytes);
  }

  /** @param includesReplica - a replica will be created before the base. @throws {SpaceError} */
  async requireSpaceForBase(databaseBytes: number, includesReplica: boolean): Promise<void> {
    const { reserve, endpoint, workDir, repositoryDir, isEncrypted } = this.#parts;
    const encryptedBytes = isEncrypted ? databaseBytes : 0;
    await reserve.require(workDir, (includesReplica ? 2 : 1) * databaseBytes + encryptedBytes, encryptedBytes);
    // A full repository does not prevent a replica, without which the retention cannot run. The download is usually on the
    // repository's volume, and stays until the upload has ended.
    if (repositoryDir !== undefined && !includesReplica)
      await reserve.requireLasting(repositoryDir, 2 * databaseBytes, endpoint.quotaBytes);
  }

  /** Defined if the member needs the space of the files here. */
  async shortage(): Promise<SpaceError | undefined> {
    const { disk } = this.#platform;
    const { reserve, workDir } = this.#parts;
    // The directory exists only during a base.
    const names = await disk.listAsync(this.scratchDir).catch(() => []);
    const encrypted = names.find((name) => name.endsWith(".age"));
    const file = encrypted === undefined ? undefined : await disk.statAsync(join(this.scratchDir, encrypted));
    return reserve.shortage(workDir, file?.size);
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
