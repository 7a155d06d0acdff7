/** `quorate backup save`: a remote member as the source of a backup (backup/snapshot-pipeline.ts). */
import { join } from "node:path";
import { methods } from "../../../client/methods.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { RestoreHost } from "../../../offline/restore/restore.ts";
import { downloadSnapshot } from "../../../client/tools/snapshot-download.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { hex } from "../../shared/go-number.ts";
import { listBackups } from "../../../backup/catalog.ts";
import { endsInPlainTimeline } from "../../../backup/repository/encryption.ts";
import {
  destinationOf,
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
import { BackupComparison, type Coverage, type RemoteMember } from "./peer-comparison.ts";

export type SaveOptions = RemoteMember &
  Pick<SnapshotJob, "directory" | "bucket" | "plainDirectory" | "recipients" | "allowsUnencrypted" | "retention">;

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the directory then. */
export async function saveBackup(host: RestoreHost, options: SaveOptions): Promise<SavedBackup & Coverage> {
  const { disk } = host;
  const { directory, endpoint } = options;
  const comparison = new BackupComparison(host, options);
  const source = remoteSource(host, options, comparison);
  disk.makeDirectory(directory);
  const tempFiles = tempFilesOf(options, source.id);
  const cleanUp = (): void => tempFiles.forEach((path) => void tryRemove(disk, path, host.log, { recursive: true }));
  // A member that writes its backups here must be able to read and prune a backup that root adds.
  const earlier = process.geteuid?.() === 0 ? listBackups(disk, directory).at(-1) : undefined;
  const stopInheriting = earlier && disk.inheritOwner(join(directory, earlier.name), [directory]);
  return withCleanup(cleanUp, async () => {
    const isUnconfirmed = !(await confirm(options));
    const directoryHost = { ...host, random: new NodeRandom() };
    const saved = await saveSnapshot(directoryHost, source, { ...options, isUnconfirmed });
    if (isUnconfirmed)
      host.log.warn("the backup may be stale; no quorum confirmed it, so it replaces no confirmed backup", {
        endpoint,
      });
    // The backup is saved, so a failed listing must not fail the command.
    const destination = destinationOf(directoryHost, options);
    if (options.recipients.length > 0 && (await endsInPlainTimeline(destination).catch(() => false)))
      host.log.warn("this encrypted snapshot can stop the repository's continuous backup, which is not encrypted", {
        advice: "give that backup age recipients too, or move the snapshot and its record to another directory",
      });
    return { ...saved, ...comparison.coverage };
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
function remoteSource(
  host: RestoreHost,
  options: SaveOptions,
  comparison: BackupComparison,
): SnapshotSource<SnapshotCopy> {
  const { client, endpoint, timeoutMs } = options;
  const encrypter = createEncrypter(options.recipients);
  return {
    name: endpoint,
    id: String(process.pid),
    toleratesCompaction: true,
    async take(part, scratch) {
      await download(host, options, part);
      const copy = await drill(host, part, join(scratch, "drill"));
      const original = await comparison.hashSource({ ...copy, revision: copy.hashRevision });
      return { copy, original, digest: () => digestFile(host.disk, part) };
    },
    compareWithPeers: (hash) => comparison.withPeers(hash),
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
