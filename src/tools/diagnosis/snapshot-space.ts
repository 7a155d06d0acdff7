/** The space usage of a snapshot or database file, in the form that a quorate member reports. */
import { createHash } from "node:crypto";
import type { Steps } from "../../base/steps.ts";
import type { KeyUsage } from "../../mvcc/usage/top-keys.ts";
import type { PrefixUsage } from "../../mvcc/usage/usage.ts";
import { type FileUsage, fileUsage } from "../../offline/inspect/file-usage.ts";
import { digestSize, hasDigest } from "../../wire/snapshot-digest.ts";
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import { kubernetesRule } from "../../server/usage/main-prefix.ts";
import { rowsOf } from "../../server/usage/rows-message.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { UsageResponse } from "../../wire/gen/quoratepb/space.ts";
import { type MemberSpace, summarize } from "./space.ts";

export interface SnapshotQuery {
  /** The maximum number of prefixes and keys to report. */
  readonly limit: number;
  readonly createFile: TemporaryFiles;
  readonly run: <Result>(steps: Steps<Result>) => Promise<Result>;
  /** @param share - of the work that is done, from 0 to 1. */
  readonly onProgress: (share: number) => void;
}

const chunkBytes = 1 << 20;
/** The checksum's part of the progress. */
const digestShare = 0.3;

/** @throws {Error} if the file is corrupt or not etcd's. */
export async function readSnapshotSpace(db: BoltDb, query: SnapshotQuery): Promise<MemberSpace> {
  const { limit, createFile, run, onProgress } = query;
  const before = hasDigest(db.fileSize) ? digestShare : 0;
  if (before > 0) await checkDigest(db, (share) => onProgress(share * before));
  const onScan = (share: number): void => onProgress(before + share * (1 - before));
  const usage = await run(fileUsage(db, { createFile, limit, rule: kubernetesRule, onProgress: onScan }));
  return spaceOf(db.path, usage, limit);
}

async function checkDigest(db: BoltDb, onProgress: (share: number) => void): Promise<void> {
  const length = db.fileSize - digestSize;
  const hash = createHash("sha256");
  const buffer = new Uint8Array(chunkBytes);
  for (let position = 0; position < length; position += chunkBytes) {
    const chunk = buffer.subarray(0, length - position);
    await db.readRaw(chunk, position);
    hash.update(chunk);
    onProgress(position / length);
  }
  const expected = new Uint8Array(digestSize);
  await db.readRaw(expected, length);
  if (!hash.digest().equals(expected))
    throw new Error("it is corrupt: its content does not match its SHA-256 checksum");
}

function spaceOf(path: string, file: FileUsage, limit: number): MemberSpace {
  const prefixOf = (usage: PrefixUsage) => ({ prefix: usage.prefix, isKey: usage.isKey, rows: rowsOf(usage) });
  const keyOf = (usage: KeyUsage) => ({ key: usage.key, rows: rowsOf(usage) });
  const usage = UsageResponse.create({
    total: rowsOf(file.total),
    prefixes: file.prefixes.slice(0, limit).map(prefixOf),
    mainPrefix: file.main && prefixOf(file.main),
    largestKeys: file.largest.map(keyOf),
    mostRevisedKeys: file.mostRevised.map(keyOf),
  });
  return {
    endpoint: path,
    snapshot: { revision: file.revision, compactRevision: file.compactRevision },
    status: StatusResponse.create({ dbSize: BigInt(file.sizeBytes), dbSizeInUse: BigInt(file.usedBytes) }),
    quotaBytes: undefined,
    usage,
    counts: undefined,
    summary: summarize(usage, file.usedBytes, Infinity),
  };
}
