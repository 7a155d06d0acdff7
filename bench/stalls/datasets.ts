/** The databases that operations start from. Rows are written directly, which is much faster than the API, and files are reused. */
import { copyFileSync, existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../../src/base/assert.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { type Bucket, buckets } from "../../src/storage/backend/bucket.ts";
import { encodeRowKey } from "../../src/storage/backend/row-key.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { Role, User } from "../../src/wire/gen/authpb/auth.ts";
import { Lease } from "../../src/wire/gen/leasepb/lease.ts";
import { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { RunningServer } from "../servers.ts";

type Row = readonly [Bucket, key: Uint8Array, value: Uint8Array];

export const allKeys = { key: Buffer.from("/k/"), rangeEnd: Buffer.from("/k0") };
export const sharedLease = 1n;
export const sharedRole = "shared";
const permissionsPerRole = 100;
const shortTtlSeconds = 3n;
const rowsPerCommit = 20_000;

export function keyAt(index: number): Buffer {
  return Buffer.from(`/k/${String(index).padStart(8, "0")}`);
}

const datasets = {
  empty: (): Row[] => [],
  *keys(count: number): Iterable<Row> {
    for (let index = 0; index < count; index++) yield keyRow(index, 0n);
  },
  /** Two revisions of each key. */
  *"overwritten-keys"(count: number): Iterable<Row> {
    for (let index = 0; index < count; index++) yield keyRow(index, 0n);
    for (let index = 0; index < count; index++) {
      yield keyRow(count + index, 0n, { key: keyAt(index), createRevision: BigInt(index + 2), version: 2n });
    }
  },
  /** Values of 4 kB, written out of key order. */
  *"scattered-values"(count: number): Iterable<Row> {
    for (let index = 0; index < count; index++) {
      yield keyRow(index, 0n, { key: keyAt((index * 7919) % count), value: Buffer.alloc(3900, index) });
    }
  },
  *"keys-of-one-lease"(count: number): Iterable<Row> {
    yield leaseRow(sharedLease, 3600n);
    for (let index = 0; index < count; index++) yield keyRow(index, sharedLease);
  },
  *"short-leases"(count: number): Iterable<Row> {
    for (let index = 0; index < count; index++) {
      yield leaseRow(BigInt(index + 1), shortTtlSeconds);
      yield keyRow(index, BigInt(index + 1));
    }
  },
  /** Users of one role; together they hold `count` permissions. */
  *permissions(count: number): Iterable<Row> {
    const keyPermission = Array.from({ length: permissionsPerRole }, (_, index) => ({ key: keyAt(index) }));
    const role = Role.create({ name: Buffer.from(sharedRole), keyPermission });
    yield [buckets.authRoles, role.name, Role.encode(role).finish()];
    for (let index = 0; index < count / permissionsPerRole; index++) {
      const user = User.create({ name: keyAt(index), roles: [sharedRole], options: { noPassword: true } });
      yield [buckets.authUsers, user.name, User.encode(user).finish()];
    }
  },
};

export type Dataset = keyof typeof datasets;

function keyRow(index: number, lease: bigint, changes: Partial<KeyValue> = {}): Row {
  const revision = BigInt(index + 2);
  // Scattered, so that sorting by value has work to do.
  const value = Buffer.from(String(Math.imul(index, 0x9e37_79b1) >>> 0).padStart(20, "0"));
  const pair = { key: keyAt(index), createRevision: revision, modRevision: revision, version: 1n, value, lease };
  return [buckets.key, encodeRowKey(index + 2, 0, false), KeyValue.encode({ ...pair, ...changes }).finish()];
}

function leaseRow(id: bigint, ttlSeconds: bigint): Row {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(id);
  return [buckets.lease, key, Lease.encode({ ID: id, TTL: ttlSeconds, RemainingTTL: 0n }).finish()];
}

/** @returns the path of a database file in `folder`, which is created unless an earlier run left it. */
export async function datasetFile(dataset: Dataset, count: number, root: string, folder: string): Promise<string> {
  const path = join(folder, `stalls-${dataset}-${count}.db`);
  if (existsSync(path)) return path;
  const partial = `${path}.${process.pid}`;
  const server = await RunningServer.start({ name: "quorate", command: join(root, "bin", "etcd"), args: [] }, folder);
  await server.stop({ keep: true });
  copyFileSync(join(server.folder, "data", "member", "snap", "db"), partial);
  rmSync(server.folder, { recursive: true });
  await writeRows(partial, datasets[dataset](count));
  renameSync(partial, path);
  return path;
}

async function writeRows(path: string, rows: Iterable<Row>): Promise<void> {
  const { disk } = createNodePlatform({ log: createStderrLogger("error") });
  const db = BoltDb.open(disk, path, { noSync: true });
  let tx = db.begin(true);
  let written = 0;
  for (const [{ bytes }, key, value] of rows) {
    const bucket = tx.bucket(bytes);
    assert(bucket !== undefined, "a member creates every bucket");
    bucket.fillPercent = 0.9;
    bucket.put(key, value);
    if (++written % rowsPerCommit > 0) continue;
    await tx.commit();
    tx = db.begin(true);
  }
  await tx.commit();
  db.close();
}
