/** Creates a data directory without keys, whose history is compacted at a high revision and whose Raft snapshot has a high index. */
import { join } from "node:path";
import { promisify } from "node:util";
import { type ClusterFlags, newCluster } from "../../src/offline/restore/new-cluster.ts";
import { addMembers, bumpRevision, type RestoreHost } from "../../src/offline/restore/new-member.ts";
import { encodeInitialV2Store } from "../../src/offline/restore/v2store.ts";
import { BOOTSTRAP_TERM } from "../../src/server/cluster/identity/log-history.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { saveSnapshot } from "../../src/storage/snap/snap-files.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { Metadata } from "../../src/wire/gen/etcdserverpb/etcdserver.ts";
import type { Age } from "./age.ts";

export async function createOldDataDir(
  host: RestoreHost,
  dataDir: string,
  flags: ClusterFlags,
  age: Age,
): Promise<void> {
  const { disk, clock, log } = host;
  const hardState = { term: BOOTSTRAP_TERM + 1, vote: 0n, commit: age.index };
  const cluster = { ...newCluster(flags), hardState };
  const memberDir = join(dataDir, "member");
  const snapDir = join(memberDir, "snap");
  disk.makeDirectory(snapDir);
  const backend = await Backend.open(disk, clock, log, join(snapDir, "db"));
  bumpRevision(backend, age.revision, log);
  addMembers(backend, cluster, log);
  await backend.commit();
  await backend.close();
  const point = { index: age.index, term: hardState.term, confState: cluster.confState };
  await saveSnapshot(disk, snapDir, { data: encodeInitialV2Store(cluster.members), metadata: point });
  const metadata = Metadata.encode({ NodeID: cluster.memberId, ClusterID: cluster.clusterId }).finish();
  const wal = await Wal.create(disk, join(memberDir, "wal"), metadata, { clock, log });
  await promisify(wal.saveSnapshot.bind(wal))(point);
  await promisify(wal.save.bind(wal))(hardState, [], true);
  await wal.close();
  for (const directory of [snapDir, memberDir, dataDir, join(dataDir, "..")]) await disk.syncDirectory(directory);
}
