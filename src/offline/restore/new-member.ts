/**
 * Prepares a database for a member of a new cluster: replaces the membership, bumps the revision, and writes the
 * initial WAL.
 */
import { formatId, memberToJson } from "../../membership/member.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { type Bucket, buckets } from "../../storage/backend/bucket.ts";
import { writeConsistentIndex, writeScheduledCompact } from "../../storage/backend/schema.ts";
import { saveSnapshot } from "../../storage/snap/snap-files.ts";
import { Wal } from "../../storage/wal/wal.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import type { NewCluster } from "./new-cluster.ts";
import { encodeInitialV2Store } from "./v2store.ts";

export interface RestoreHost {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
}

export function trimMembers(backend: Backend, log: Logger): void {
  log.info("Trimming membership information from the backend...");
  for (const bucket of [buckets.members, buckets.membersRemoved]) clearBucket(backend, bucket);
}

/** Stores the members, and sets the consistent index to the end of the initial Raft log. */
export function addMembers(backend: Backend, cluster: NewCluster, log: Logger): void {
  for (const member of cluster.members) {
    backend.put(buckets.members, text(formatId(member.id)), text(memberToJson(member)));
    log.info("added member", {
      "cluster-id": formatId(cluster.clusterId),
      "local-member-id": "0",
      "added-peer-id": formatId(member.id),
      "added-peer-peer-urls": member.peerUrls,
      "added-peer-is-learner": false,
    });
  }
  writeConsistentIndex(backend, cluster.hardState.commit, cluster.hardState.term);
}

export function clearBucket(backend: Backend, bucket: Bucket): void {
  for (const key of keysOf(backend, bucket)) backend.delete(bucket, key);
}

function keysOf(backend: Backend, bucket: Bucket): Uint8Array[] {
  const keys: Uint8Array[] = [];
  backend.range(bucket, new Uint8Array(0), undefined, 0, (key) => keys.push(new Uint8Array(key)) > 0);
  return keys;
}

/** An empty row at the new revision makes it the current revision. The member runs the compaction when it starts. */
export function bumpRevision(backend: Backend, amount: number, log: Logger): void {
  const latest = backend.lastRow()?.main ?? 0;
  const bumped = latest + amount;
  if (!Number.isSafeInteger(bumped)) throw new Error(`cannot bump revision ${latest} by ${amount}: beyond 2^53 - 1`);
  log.info("bumping latest revision", {
    "latest-revision": latest,
    "bump-amount": amount,
    "new-latest-revision": bumped,
  });
  backend.putRow(bumped, 0, false, new Uint8Array(0));
  log.info("marking revision compacted", { revision: bumped });
  writeScheduledCompact(backend, bumped);
}

/** Creates the WAL in the new directory `walDir`, and its initial snapshot in `snapDir`. */
export async function writeWal(
  host: RestoreHost,
  cluster: NewCluster,
  { walDir, snapDir }: { readonly walDir: string; readonly snapDir: string },
): Promise<void> {
  const { disk, clock, log } = host;
  const { clusterId, memberId, hardState, entries, confState } = cluster;
  const metadata = Metadata.encode({ NodeID: memberId, ClusterID: clusterId }).finish();
  const wal = await Wal.create(disk, walDir, metadata, { clock, log });
  try {
    const point = { index: hardState.commit, term: hardState.term, confState };
    await settled((done) => wal.save(hardState, entries, true, done));
    await saveSnapshot(disk, snapDir, { data: encodeInitialV2Store(cluster.members), metadata: point });
    await settled((done) => wal.saveSnapshot(point, done));
  } finally {
    await wal.close();
  }
}

function settled(work: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((fulfil, reject) => {
    work((error) => (error === undefined ? fulfil() : reject(error)));
  });
}

function text(value: string): Uint8Array {
  return new Uint8Array(Buffer.from(value, "utf8"));
}
