/** `quorate backup save`: a remote member as the source of a backup (backup/snapshot-pipeline.ts). */
import { join } from "node:path";
import { memberVerdict, sufficientWitnesses } from "../../../base/corruption-verdicts.ts";
import type { Client } from "../../../client/tools/client.ts";
import { hashAtRevision } from "../../../client/tools/hash-kv.ts";
import { methods } from "../../../client/methods.ts";
import type { Member } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { RestoreHost } from "../../../offline/restore/restore.ts";
import { downloadSnapshot } from "../../../client/tools/snapshot-download.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { hex } from "../../shared/go-number.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import { listBackups } from "../../../backup/catalog.ts";
import {
  type SavedBackup,
  saveSnapshot,
  type SnapshotCopy,
  type SnapshotJob,
  type SnapshotSource,
  tempFilesOf,
} from "../../../backup/snapshot-pipeline.ts";
import { NodeRandom } from "../../../platform/node/random.ts";
import { drill } from "../../../offline/restore/drill.ts";
import { createEncrypter, digestFile, encryptFile } from "../../../backup/encrypt.ts";

export interface SaveOptions extends Pick<SnapshotJob, "directory" | "bucket" | "recipients" | "retention"> {
  readonly client: Client;
  readonly endpoint: string;
  /** Connects to another member of the cluster. */
  readonly connect: (endpoints: readonly string[]) => Promise<Client>;
  /** The timeout of short requests. */
  readonly timeoutMs: number;
}

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the directory then. */
export async function saveBackup(host: RestoreHost, options: SaveOptions): Promise<SavedBackup> {
  const { disk } = host;
  const { directory, endpoint } = options;
  const source = remoteSource(host, options);
  disk.makeDirectory(directory);
  const tempFiles = tempFilesOf(directory, source.id);
  const cleanUp = (): void => tempFiles.forEach((path) => void tryRemove(disk, path, host.log, { recursive: true }));
  // A member that writes its backups here must be able to read and prune a backup that root adds.
  const earlier = process.geteuid?.() === 0 ? listBackups(disk, directory).at(-1) : undefined;
  const stopInheriting = earlier && disk.inheritOwner(join(directory, earlier.name), [directory]);
  return withCleanup(cleanUp, async () => {
    const isUnconfirmed = !(await confirm(options));
    const saved = await saveSnapshot({ ...host, random: new NodeRandom() }, source, { ...options, isUnconfirmed });
    if (isUnconfirmed)
      host.log.warn("the backup may be stale; no quorum confirmed it, so it replaces no confirmed backup", {
        endpoint,
      });
    return saved;
  }).finally(stopInheriting);
}

/** Whether the member has applied everything that is committed. The download reports a member that cannot be used at all. */
function confirm({ client, timeoutMs }: SaveOptions): Promise<boolean> {
  return client.call(methods.memberList, { linearizable: true }, { timeoutMs }).then(
    () => true,
    () => false,
  );
}

/** @throws {Error} for an invalid recipient. */
function remoteSource(host: RestoreHost, options: SaveOptions): SnapshotSource<SnapshotCopy> {
  const { client, endpoint, timeoutMs } = options;
  const encrypter = createEncrypter(options.recipients);
  return {
    name: endpoint,
    id: String(process.pid),
    async take(part, scratch) {
      await download(host, options, part);
      const copy = await drill(host, part, join(scratch, "drill"));
      const { hash, compactRevision } = await hashAtRevision(client, copy.hashRevision);
      const original = { hash, revision: copy.hashRevision, compactRevision: Number(compactRevision) };
      return { copy, original, digest: () => digestFile(host.disk, part) };
    },
    compareWithPeers: (hash) => compareWithPeers(host, options, hash),
    async describe() {
      const { header, members } = await client.call(methods.memberList, {}, { timeoutMs });
      return {
        clusterId: hex(header?.clusterId ?? 0n),
        endpoint,
        peerUrls: members.flatMap(({ peerURLs }) => peerURLs),
      };
    },
    encrypt: ({ source, target }) => encryptFile(host.disk, encrypter, source, target),
  };
}

/** The member hashes the file that it sent, so only its peers can reveal corruption on its disk. Unreachable peers are skipped. */
async function compareWithPeers({ log }: RestoreHost, options: SaveOptions, copy: KeyValueHash): Promise<void> {
  const { client, endpoint, timeoutMs } = options;
  const { header, members } = await client.call(methods.memberList, {}, { timeoutMs });
  const peers = members.filter(
    ({ ID, isLearner, clientURLs }) => ID !== header?.memberId && !isLearner && clientURLs.length > 0,
  );
  const responses: number[] = [];
  const votesFor = (hash: number): number => responses.filter((each) => each === hash).length;
  // One at a time, because upstream etcd applies no entry while it hashes.
  for (const peer of peers) {
    try {
      responses.push(await hashOfPeer(options, peer, copy));
    } catch (error) {
      log.warn("cannot compare the backup with a peer", { peer: peer.name, error });
    }
    if (votesFor(copy.hash) >= sufficientWitnesses(peers.length)) break;
  }
  const differing = responses.filter((hash) => hash !== copy.hash);
  if (differing.length === 0) return;
  const advice = "compare `etcdctl endpoint hashkv --cluster`";
  const votes = { agreeing: votesFor(copy.hash), differing: [...new Set(differing)].map(votesFor) };
  if (memberVerdict({ ...votes, members: peers.length + 1, isVerified: true }) === "peers") {
    throw new Error(
      `${endpoint} is corrupt: its HashKV at revision ${copy.revision} differs from that of a majority; back up another member, and ${advice}`,
    );
  }
  log.warn("the members' data differs", { revision: copy.revision, advice });
}

async function hashOfPeer(
  { connect, timeoutMs }: SaveOptions,
  { ID, clientURLs }: Member,
  copy: KeyValueHash,
): Promise<number> {
  const client = await connect(clientURLs);
  try {
    const { header } = await client.call(methods.status, {}, { timeoutMs });
    if (header?.memberId !== ID) throw new Error("its client URL leads to another member");
    const { hash, compactRevision } = await hashAtRevision(client, copy.revision);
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
