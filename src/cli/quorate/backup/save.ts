/**
 * `quorate backup save`. The file gets its final name only after every step has succeeded:
 *
 *     1. Download a snapshot to `*.part`.
 *     2. Restore it into a scratch directory, and compare the copy's HashKV with the member's.
 *     3. Encrypt the file, rename it, write its metadata, and apply the retention.
 */
import { quorumSize } from "../../../base/quorum.ts";
import { join } from "node:path";
import type { Client } from "../../../client/tools/client.ts";
import { hashAtRevision } from "../../../client/tools/hash-kv.ts";
import { methods } from "../../../client/methods.ts";
import type { Member } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { formatTimestamp } from "../../../platform/node/stderr-logger.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { RestoreHost } from "../../../offline/restore/restore.ts";
import { downloadSnapshot } from "../../../client/tools/snapshot-download.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { hex } from "../../shared/go-number.ts";
import type { FileHash } from "../../../offline/inspect/hash-kv.ts";
import { backupName, type BackupMetadata, listBackups, removeStaleTempFiles } from "../../../backup/catalog.ts";
import { publishInDirectory } from "../../../backup/publish-snapshot.ts";
import { NodeRandom } from "../../../platform/node/random.ts";
import { drill } from "../../../offline/restore/drill.ts";
import { createEncrypter, digestFile, encryptFile } from "../../../backup/encrypt.ts";

export interface SaveOptions {
  readonly client: Client;
  readonly endpoint: string;
  /** Connects to another member of the cluster. */
  readonly connect: (endpoints: readonly string[]) => Promise<Client>;
  readonly directory: string;
  /** age recipients; empty disables encryption. */
  readonly recipients: readonly string[];
  /** Verified backups of this cluster to keep; 0 = all. */
  readonly keep: number;
  /** The timeout of short requests. */
  readonly timeoutMs: number;
}

export interface Saved {
  readonly name: string;
  readonly facts: BackupMetadata;
  readonly removed: readonly string[];
}

/** A compaction between the download and the comparison makes the hashes incomparable, and the backup is retried. */
const attemptsMax = 3;

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the directory then. */
export async function saveBackup(host: RestoreHost, options: SaveOptions): Promise<Saved> {
  const { disk } = host;
  const { directory, recipients, endpoint } = options;
  const encrypter = recipients.length === 0 ? undefined : createEncrypter(recipients);
  disk.makeDirectory(directory);
  await removeStaleTempFiles(host, directory, host.clock.now());
  // The name is unique to this process, so that concurrent saves do not write to the same file.
  const part = join(directory, `.saving-${process.pid}.part`);
  const encrypted = `${part}.age`;
  const tempFiles = [part, encrypted, scratchOf(part)];
  const cleanUp = (): void => tempFiles.forEach((path) => void tryRemove(disk, path, host.log, { recursive: true }));
  // A member that writes its backups here must be able to read and prune a backup that root adds.
  const earlier = process.geteuid?.() === 0 ? listBackups(disk, directory).at(-1) : undefined;
  const stopInheriting = earlier && disk.inheritOwner(join(directory, earlier.name), [directory]);
  return withCleanup(cleanUp, async () => {
    const isConfirmed = await confirm(options);
    const hash = await downloadVerified(host, options, part);
    if (!isConfirmed)
      host.log.warn("the backup may be stale; no quorum confirmed it, so it replaces no confirmed backup", {
        endpoint,
      });
    await compareWithPeers(host, options, hash);
    const { header } = await options.client.call(methods.status, {}, { timeoutMs: options.timeoutMs });
    const clusterId = hex(header?.clusterId ?? 0n);
    const verifiedAt = formatTimestamp();
    const digest =
      encrypter === undefined ? await digestFile(disk, part) : await encryptFile(disk, encrypter, part, encrypted);
    const name = backupName(clusterId, verifiedAt, hash.hashRevision, encrypter !== undefined);
    const facts: BackupMetadata = {
      clusterId,
      createdAt: verifiedAt,
      revision: hash.hashRevision,
      hash: hash.hash,
      compactRevision: hash.compactRevision,
      ...digest,
      recipients,
      verifiedAt,
      endpoint,
      ...(!isConfirmed && { unconfirmed: true }),
    };
    const file = { directory, path: encrypter === undefined ? part : encrypted };
    const job = { name, facts, retention: { count: options.keep, ageMs: 0 } };
    return { name, ...(await publishInDirectory({ ...host, random: new NodeRandom() }, file, job)) };
  }).finally(stopInheriting);
}

/** Whether the member has applied everything that is committed. The download reports a member that cannot be used at all. */
function confirm({ client, timeoutMs }: SaveOptions): Promise<boolean> {
  return client.call(methods.memberList, { linearizable: true }, { timeoutMs }).then(
    () => true,
    () => false,
  );
}

/** The directory of the test restore. */
function scratchOf(part: string): string {
  return `${part}.drill`;
}

async function downloadVerified(host: RestoreHost, options: SaveOptions, part: string): Promise<FileHash> {
  const { endpoint } = options;
  for (let attempt = 1; ; attempt++) {
    await download(host, options, part);
    const copy = await drill(host, part, scratchOf(part));
    const member = await hashAtRevision(options.client, copy.hashRevision);
    const isComparable = Number(member.compactRevision) === copy.compactRevision;
    if (isComparable && member.hash === copy.hash) return copy;
    if (isComparable) {
      throw new Error(
        `the restored copy differs from ${endpoint}: HashKV at revision ${copy.hashRevision} is ${copy.hash} in ` +
          `the copy and ${member.hash} at the member`,
      );
    }
    if (attempt === attemptsMax) {
      throw new Error(
        `${endpoint} was compacted during each of ${attemptsMax} attempts; the hashes could not be compared`,
      );
    }
    host.log.warn("the store was compacted during the backup; retrying", { endpoint, attempt });
  }
}

/** The member hashes the file that it sent, so only its peers can reveal corruption on its disk. Unreachable peers are skipped. */
async function compareWithPeers({ log }: RestoreHost, options: SaveOptions, copy: FileHash): Promise<void> {
  const { client, endpoint, timeoutMs } = options;
  const { header, members } = await client.call(methods.memberList, {}, { timeoutMs });
  const peers = members.filter(
    ({ ID, isLearner, clientURLs }) => ID !== header?.memberId && !isLearner && clientURLs.length > 0,
  );
  const responses = await Promise.all(
    peers.map((peer) =>
      hashOfPeer(options, peer, copy).catch((error: unknown) => {
        log.warn("cannot compare the backup with a peer", { peer: peer.name, error });
        return undefined;
      }),
    ),
  );
  const differing = responses.filter((hash) => hash !== undefined && hash !== copy.hash);
  if (differing.length === 0) return;
  const advice = "compare `etcdctl endpoint hashkv --cluster`";
  if (differing.some((hash) => differing.filter((other) => other === hash).length >= quorumSize(peers.length + 1))) {
    throw new Error(
      `${endpoint} is corrupt: its HashKV at revision ${copy.hashRevision} differs from that of a majority; back up another member, and ${advice}`,
    );
  }
  log.warn("the members' data differs", { revision: copy.hashRevision, advice });
}

async function hashOfPeer(
  { connect, timeoutMs }: SaveOptions,
  { ID, clientURLs }: Member,
  copy: FileHash,
): Promise<number> {
  const client = await connect(clientURLs);
  try {
    const { header } = await client.call(methods.status, {}, { timeoutMs });
    if (header?.memberId !== ID) throw new Error("its client URL leads to another member");
    const { hash, compactRevision } = await hashAtRevision(client, copy.hashRevision);
    if (Number(compactRevision) !== copy.compactRevision) throw new Error("its compact revision differs");
    return hash;
  } finally {
    client.close();
  }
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
