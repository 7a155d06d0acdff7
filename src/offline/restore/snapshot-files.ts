/**
 * Finds snapshots under any name, as `etcdctl snapshot save` and the Kubernetes distributions write them. Content decides what is
 * a snapshot. Such a file states neither a time nor a cluster ID, but it lists every member that its cluster ever had.
 */
import { extname, join } from "node:path";
import { parseBackupName } from "../../backup/catalog.ts";
import type { Base } from "../../backup/repository/keys.ts";
import type { Repository } from "../../backup/repository/repository.ts";
import { StoreError } from "../../backup/store/object-store.ts";
import { InvariantError } from "../../base/assert.ts";
import { asBuffer } from "../../base/bytes.ts";
import { messageOf } from "../../base/errors.ts";
import { parseId } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { hasDigest } from "../../wire/snapshot-digest.ts";
import { compactRevision, inTransaction, newestRevision, pairsOf } from "../inspect/database.ts";
import { withUnlinkedPath } from "../inspect/temporary-files.ts";
import { type FileFormat, formatOf, isDatabase, UnpackError } from "../unpack/file-format.ts";
import { withClusterIds } from "./derived-cluster-id.ts";
import { fetchSnapshot } from "./open-base.ts";
import type { SavedSnapshot } from "./select-snapshot.ts";

/** Its `timeMs` is NaN. */
export interface SnapshotFile extends SavedSnapshot {
  readonly isUnrecorded: true;
  readonly compactRevision: number;
  /** Of the file, so a copy may have changed it. 0 in a bucket. */
  readonly modifiedMs: number;
}

export interface SnapshotFiles {
  /** By ascending revision. */
  readonly snapshots: readonly SnapshotFile[];
  /** Files that may be snapshots. Each problem names its file. */
  readonly unreadable: readonly { readonly problem: string; readonly modifiedMs: number }[];
  /** The user has named one file, so nothing else in its directory is used. */
  readonly isSingle: boolean;
}

export interface SearchOptions {
  readonly disk: Disk;
  /** The store is a directory of `disk`. */
  readonly isLocal: boolean;
  /** The name of the only file to read. */
  readonly only: string | undefined;
  /** A file that does not exist yet. It is unlinked before anything is written. */
  readonly path: string;
  /** The clusters that the caller looks for, in hex. */
  readonly clusterIds: readonly string[];
}

type Inspected = Omit<SnapshotFile, "clusterId" | "modifiedMs"> & { readonly memberIds: readonly bigint[] };

/** Hidden files, downloads in progress, and records. */
const skippedName = /^\.|\.(part|partial|tmp|json)$/;

const patternOf = (name: string): string => name.replaceAll(/\d+/g, "0");

/** Unpacks each compressed file once. @throws {Error} if `only` is no readable snapshot. */
export async function findSnapshotFiles(repository: Repository, options: SearchOptions): Promise<SnapshotFiles> {
  const { store } = repository;
  const { disk, isLocal, only } = options;
  const found: (Inspected & Pick<SnapshotFile, "modifiedMs">)[] = [];
  const failed: { key: string; size: number; problem: string; modifiedMs: number; isOtherData: boolean }[] = [];
  for await (const { key, size } of store.list("", { namePrefix: only ?? "" })) {
    const isSkipped = skippedName.test(key) || parseBackupName(key) !== undefined;
    if (only === undefined ? isSkipped : key !== only) continue;
    const modifiedMs = isLocal ? ((await disk.statAsync(join(store.url, key)))?.modifiedMs ?? 0) : 0;
    try {
      found.push({ ...(await inspect(repository, { key, size }, options)), modifiedMs });
    } catch (error) {
      const isFinal = error instanceof InvariantError || (error instanceof StoreError && error.isTransient);
      if (isFinal || only !== undefined) throw error;
      const isOtherData = error instanceof UnpackError && error.isOtherData;
      failed.push({ key, size, problem: messageOf(error), modifiedMs, isOtherData });
    }
  }
  // A failed job may leave anything under a snapshot's name, and most often nothing.
  const [patterns, extensions] = [patternOf, extname].map((part) => new Set(found.map(({ key }) => part(key))));
  const unreadable = failed.filter(
    ({ key, size, isOtherData }) =>
      !isOtherData ||
      patterns.has(patternOf(key)) ||
      (size === 0 && extname(key) !== "" && extensions.has(extname(key))),
  );
  found.sort((a, b) => a.revision - b.revision || a.modifiedMs - b.modifiedMs);
  return { snapshots: withClusterIds(found, options.clusterIds), unreadable, isSingle: only !== undefined };
}

async function inspect(
  repository: Repository,
  { key, size }: Pick<Base, "key" | "size">,
  options: SearchOptions,
): Promise<Inspected> {
  const given = { name: `${repository.store.url}/${key}` };
  // A FIFO has no size either, and opening it would wait for a writer.
  const format = size === 0 ? undefined : await sniff(repository, key);
  if (format === undefined || format === "tar")
    throw new UnpackError(given, size === 0 ? "is empty" : "is no etcd snapshot", { isOtherData: true });
  const base = {
    key,
    size,
    index: 0,
    revision: 0,
    timeMs: NaN,
    isEncrypted: format === "age",
    isUnrecorded: true,
  } as const;
  const isInPlace = options.isLocal && format === "database";
  const path = isInPlace ? given.name : options.path;
  const disk = withUnlinkedPath(options.disk, options.path);
  let db: BoltDb | undefined;
  try {
    const plain = isInPlace ? base : await fetchSnapshot(disk, repository, base, { path, timeline: undefined });
    const file = disk.open(path, "read");
    const start = new Uint8Array(32);
    file.readSync(start, 0);
    file.close();
    if (!isDatabase(start)) throw new UnpackError(given, "holds no etcd snapshot", { isOtherData: true });
    if (!hasDigest(plain.size)) {
      const advice = 'a copy of member/snap/db needs "etcdutl snapshot restore --skip-hash-check"';
      throw new UnpackError(given, `has no SHA-256 at its end, so it may be truncated; ${advice}`);
    }
    try {
      db = BoltDb.open(disk, path, { readOnly: true });
      return inTransaction(db, (tx) => {
        const rows = [...pairsOf(tx, buckets.members), ...pairsOf(tx, buckets.membersRemoved)];
        const memberIds = rows.map(([id]) => parseId(asBuffer(id).toString("latin1")));
        const compacted = Math.max(1, compactRevision(tx));
        return { ...base, revision: Math.max(compacted, newestRevision(tx)), compactRevision: compacted, memberIds };
      });
    } catch (cause) {
      throw new UnpackError(given, `is corrupt: ${messageOf(cause)}`, { cause });
    }
  } finally {
    db?.close();
    disk.remove(options.path);
  }
}

async function sniff({ store }: Repository, key: string): Promise<FileFormat | "database" | undefined> {
  for await (const start of store.get(key)) return isDatabase(start) ? "database" : formatOf(start);
  return undefined;
}
