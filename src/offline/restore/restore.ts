/**
 * `snapshot restore`: creates a data directory for a member of a new cluster from a snapshot. It contains:
 *
 *     member/snap/db                      the snapshot's database with the n new members, at index n and term 1
 *     member/snap/<term 1>-<n>.snap       a Raft snapshot with the same members
 *     member/wal/                         n committed ConfChange entries, and the record of that snapshot
 *
 * Everything is staged in `member.restoring` and renamed after fsync, so an interrupted restore leaves no member. Upstream
 * builds in place. A dedicated WAL is renamed last; if that is interrupted, the member finishes it at startup. Source:
 * etcdutl/snapshot/v3_snapshot.go.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import { checkDatabase } from "../../storage/bbolt/check.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { type CopyOptions, copySnapshot } from "./copy-snapshot.ts";
import { createMember } from "./create-member.ts";
import { type ClusterFlags, type NewCluster, newCluster } from "./new-cluster.ts";
import { addMembers, bumpRevision, type RestoreHost, trimMembers } from "./new-member.ts";
import { checkRestorePaths } from "./paths.ts";

export type { RestoreHost } from "./new-member.ts";

export interface RestoreOptions extends ClusterFlags, CopyOptions {
  readonly snapshotPath: string;
  readonly dataDir: string;
  /** Undefined: inside the data directory. */
  readonly walDir: string | undefined;
  /** Revisions to skip, so that no client sees a revision reused. All earlier revisions count as compacted. 0 skips none. */
  readonly bumpRevision: number;
  /** Only logged: quorate does not use mmap. */
  readonly initialMmapSize: bigint;
}

/** The default `--etcd-prefix` of the Kubernetes API server. */
const kubernetesPrefix = "/registry/";
const sampledRevisions = 1000;
/** The restore commits explicitly, so the periodic commit is not needed. */
const batchIntervalMs = 3_600_000;

/**
 * Durable when the promise resolves.
 *
 * @throws {Error} with etcd's text; a failed restore leaves no files.
 */
export async function restoreSnapshot(host: RestoreHost, options: RestoreOptions): Promise<void> {
  const { disk, log } = host;
  const cluster = newCluster(options);
  const { dataDir, walDir } = checkRestorePaths(disk, options);
  const fields = {
    path: options.snapshotPath,
    "wal-dir": options.walDir ?? walDir,
    "data-dir": options.dataDir,
    "snap-dir": join(dataDir, "member", "snap"),
    "initial-memory-map-size": options.initialMmapSize,
  };
  log.info("restoring snapshot", fields);
  await createMember(host, options, async ({ databasePath }) => {
    await writeDatabase(host, options, cluster, databasePath);
    return { cluster };
  });
  log.info("restored snapshot", fields);
}

async function writeDatabase(
  { disk, clock, log }: RestoreHost,
  options: RestoreOptions,
  cluster: NewCluster,
  path: string,
): Promise<void> {
  await copySnapshot(disk, options.snapshotPath, path, options);
  // Without a digest, only this check can detect corruption.
  if (options.skipHashCheck) checkIntegrity(disk, path);
  const backend = await Backend.open(disk, clock, log, path, { batchIntervalMs, noSync: true });
  try {
    trimMembers(backend, log);
    if (options.bumpRevision > 0) bumpRevision(backend, options.bumpRevision, log);
    else if (holdsKubernetes(backend)) {
      log.info(
        "hint: this is Kubernetes data, whose clients must never see the revision decrease: if the cluster has run since the snapshot was taken, restore with --bump-revision 1000000000 --mark-compacted",
      );
    }
    addMembers(backend, cluster, log);
    await backend.commit();
  } finally {
    await backend.close();
  }
}

/** @throws {Error} with etcd's text. */
export function checkIntegrity(disk: Disk, path: string): void {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    const errors = checkDatabase(db);
    if (errors.length === 0) return;
    const head = `snapshot file integrity check failed. ${errors.length} errors found.`;
    throw new Error([head, ...errors].join("\n"));
  } finally {
    db.close();
  }
}

/** Whether one of the newest rows belongs to a Kubernetes API server, which renews leases every few seconds. */
function holdsKubernetes(backend: Backend): boolean {
  const newest = backend.lastRow()?.main ?? 0;
  let found = false;
  backend.scanRows(
    { main: Math.max(0, newest - sampledRevisions), sub: 0 },
    undefined,
    (_main, _sub, _tombstone, row) => {
      found = Buffer.from(decodeKeyValue(row).key).indexOf(kubernetesPrefix) === 0;
      return !found;
    },
    "transient",
  );
  return found;
}
