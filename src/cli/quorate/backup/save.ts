/**
 * `quorate backup save`, step by step; a file gets its name only when all of it went well:
 *
 *     download to *.part ──► restore it into a scratch directory ──► HashKV of the copy = HashKV of the member
 *                                                                            │
 *     remove the oldest  ◄── name it, write what is known beside it  ◄── encrypt, remove the plain part
 */
import { join } from "node:path";
import type { Client } from "../../../client/client.ts";
import { methods } from "../../../client/methods.ts";
import type { HashKVResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { formatTimestamp } from "../../../platform/node/stderr-logger.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { RestoreHost } from "../../etcdutl/restore/restore.ts";
import { downloadSnapshot } from "../../../client/snapshot-download.ts";
import { cleaningUp } from "../../shared/clean-up.ts";
import { hex } from "../../shared/go-number.ts";
import type { FileHash } from "../../etcdutl/hash-kv.ts";
import { backupName, type BackupFacts, removeOld, removeRemains, writeFacts } from "../../../backup/catalog.ts";
import { drill } from "./drill.ts";
import { createEncrypter, digestFile, encryptFile } from "../../../backup/encrypt.ts";

export interface SaveOptions {
  readonly client: Client;
  readonly endpoint: string;
  readonly directory: string;
  /** Of age; none = not encrypted. */
  readonly recipients: readonly string[];
  /** Verified backups of this cluster to keep; 0 = all. */
  readonly keep: number;
  /** Of each request that any member answers at once. */
  readonly timeoutMs: number;
}

export interface Saved {
  readonly name: string;
  readonly facts: BackupFacts;
  readonly removed: readonly string[];
}

/** To hash all keys of a large database. */
const hashMsMax = 600_000;

/** A compaction between download and comparison makes the hashes incomparable: then all is done again. */
const attemptsMax = 3;

/** @throws {Error} when there is no verified backup; nothing but the backups from before is left then. */
export async function saveBackup(host: RestoreHost, options: SaveOptions): Promise<Saved> {
  const { disk } = host;
  const { directory, recipients, endpoint } = options;
  const encrypter = recipients.length === 0 ? undefined : createEncrypter(recipients);
  disk.makeDirectory(directory);
  await removeRemains(host, directory, host.clock.now());
  // Of this process alone: two that save at once must not write into one file.
  const part = join(directory, `.saving-${process.pid}.part`);
  const sealed = `${part}.age`;
  const remains = [part, sealed, scratchOf(part)];
  const cleanUp = (): void => remains.forEach((path) => void tryRemove(disk, path, host.log, { recursive: true }));
  return cleaningUp(cleanUp, async () => {
    const hash = await downloadVerified(host, options, part);
    const { header } = await options.client.call(methods.status, {}, { timeoutMs: options.timeoutMs });
    const clusterId = hex(header?.clusterId ?? 0n);
    const verifiedAt = formatTimestamp();
    const digest =
      encrypter === undefined ? await digestFile(disk, part) : await encryptFile(disk, encrypter, part, sealed);
    const name = backupName(clusterId, verifiedAt, hash.hashRevision, encrypter !== undefined);
    const facts: BackupFacts = {
      clusterId,
      createdAt: verifiedAt,
      revision: hash.hashRevision,
      hash: hash.hash,
      compactRevision: hash.compactRevision,
      ...digest,
      recipients,
      verifiedAt,
      endpoint,
    };
    disk.rename(encrypter === undefined ? part : sealed, join(directory, name));
    await writeFacts(disk, join(directory, `${name}.json`), facts);
    tryRemove(disk, part, host.log);
    await disk.syncDirectory(directory);
    const retention = { count: options.keep, ageMs: 0 };
    const removed = await removeOld(host, directory, clusterId, retention, host.clock.now());
    return { name, facts, removed };
  });
}

/** Where the copy is restored to. */
function scratchOf(part: string): string {
  return `${part}.drill`;
}

async function downloadVerified(host: RestoreHost, options: SaveOptions, part: string): Promise<FileHash> {
  const { endpoint } = options;
  for (let attempt = 1; ; attempt++) {
    await download(host, options, part);
    const copy = await drill(host, part, scratchOf(part));
    const member = await hashOfMember(options, copy.hashRevision);
    const isComparable = Number(member.compactRevision) === copy.compactRevision;
    if (isComparable && member.hash === copy.hash) return copy;
    if (isComparable) {
      throw new Error(
        `the restored copy is not what ${endpoint} has: HashKV at revision ${copy.hashRevision} is ${copy.hash} in the ` +
          `copy and ${member.hash} at the member`,
      );
    }
    if (attempt === attemptsMax) {
      throw new Error(`${endpoint} was compacted during each of ${attemptsMax} attempts; nothing could be compared`);
    }
    host.log.warn("compacted while the backup was taken; taking another", { endpoint, attempt });
  }
}

/**
 * Asked for a revision at which it was compacted, a member answers with the hash of before; asked for the present one
 * without naming it, it computes. So that is tried first.
 */
async function hashOfMember({ client }: SaveOptions, revision: number): Promise<HashKVResponse> {
  const limit = { timeoutMs: hashMsMax };
  const present = await client.call(methods.hashKv, {}, limit);
  // Members before 3.6 do not say which revision they hashed; it is the one of the header.
  const hashed = present.hashRevision === 0n ? present.header?.revision : present.hashRevision;
  if (Number(hashed) === revision) return present;
  return client.call(methods.hashKv, { revision: BigInt(revision) }, limit);
}

async function download({ disk, log }: RestoreHost, { client, endpoint }: SaveOptions, part: string): Promise<void> {
  const file = disk.open(part, "create", 0o600);
  try {
    file.truncate(0);
    await downloadSnapshot(client, file, { endpoint, log, clientLog: log, options: {} });
    await file.sync();
  } finally {
    file.close();
  }
}
