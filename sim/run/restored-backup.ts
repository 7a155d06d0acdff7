/**
 * Restores a backup like `etcdutl snapshot restore`, on a separate drive that loses power as soon as the restore
 * reports success. The files must be valid and hold a state that the cluster had.
 */
import { join } from "node:path";
import { restoreSnapshot } from "../../src/offline/restore/restore.ts";
import { Store } from "../../src/mvcc/store.ts";
import { type Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { decodeRangeRequest } from "../../src/wire/hot/kv-requests.ts";
import { decodeKeyValue } from "../../src/wire/hot/key-value.ts";
import { RangeRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { Pair, RangeResult } from "../history/history.ts";
import { toRangeMessage, toText } from "../history/messages.ts";
import { dataDir } from "../world/machine.ts";
import { SimLog } from "../world/sim-log.ts";
import { checkDrive } from "./storage-checks.ts";

export const everything = { kind: "range", key: "a", end: "z", isSerializable: true } as const;

export interface RestoredBackup {
  /** What is wrong with the files. */
  readonly problems: readonly string[];
  readonly result: RangeResult;
}

/** Runs in virtual time. @param image - the bytes that the `Snapshot` RPC sends. */
export async function restoreBackup(image: Uint8Array, scheduler: Scheduler): Promise<RestoredBackup> {
  const drive = new VirtualDrive({ seed: image.length });
  const clock = new VirtualClock(scheduler);
  const log = new SimLog(() => 0, "fatal");
  const disk = new VirtualDisk(drive, clock);
  disk.open("/image", "createNew").writeSync(image, 0);
  await restoreSnapshot(
    { disk, clock, log },
    {
      snapshotPath: "/image",
      dataDir,
      walDir: undefined,
      skipHashCheck: false,
      bumpRevision: 0,
      initialMmapSize: 0n,
      name: "restored",
      initialCluster: "restored=http://10.0.2.1:2380",
      initialClusterToken: "restored",
    },
  );
  return readRestored(drive, scheduler);
}

/** Cuts the power of a drive with a restored member, then checks its files and reads its keys. */
export async function readRestored(drive: VirtualDrive, scheduler: Scheduler): Promise<RestoredBackup> {
  const clock = new VirtualClock(scheduler);
  const log = new SimLog(() => 0, "fatal");
  drive.crash();
  const problems = checkDrive(drive);
  const diskAfterCrash = new VirtualDisk(drive, clock);
  // Opening the store writes, if the backup was taken during a compaction.
  const backend = await Backend.open(diskAfterCrash, clock, log, join(dataDir, "member", "snap", "db"));
  try {
    const store = Store.open(backend);
    const request = decodeRangeRequest(RangeRequest.encode(toRangeMessage(everything)).finish());
    const { response, revision } = store.range(request);
    const pairs = response.kvs.map((kv): Pair => {
      const { key, value, createRevision, modRevision, version, lease } = decodeKeyValue(kv);
      return { key: toText(key), value: toText(value), createRevision, modRevision, version, lease: String(lease) };
    });
    return { problems, result: { kind: "range", revision, pairs, count: response.count } };
  } finally {
    await backend.close();
  }
}
