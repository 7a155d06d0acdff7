/**
 * Writes the encrypted repository that a Kubernetes cluster would have uploaded: 100 writes a second, nine in ten of them to Leases,
 * a segment every second, and a compaction every five minutes. That mix comes close to all the limits at which a new base is due.
 */
import { createCipheriv, createHash } from "node:crypto";
import { appendFileSync, copyFileSync, mkdirSync, rmSync, truncateSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { createEncrypter, digestFile, encryptFile } from "../../src/backup/encrypt.ts";
import { baseKey, manifestKey, segmentKey } from "../../src/backup/repository/keys.ts";
import { formatTime, type Point } from "../../src/backup/repository/repository.ts";
import { encodeSegment, fingerprintOf } from "../../src/backup/repository/segment.ts";
import { manifestOf } from "../../src/backup/repository/timeline.ts";
import { Replay } from "../../src/offline/restore/replay.ts";
import { createNodePlatform } from "../../src/platform/node/index.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { encodeRaftRequest } from "../../src/wire/hot/raft-request.ts";
import { type Entry, EntryType } from "../../src/wire/raft/types.ts";
import { digestSize } from "../../src/wire/snapshot-digest.ts";
import { guardedPut } from "../requests.ts";

export interface RepositoryShape {
  readonly directory: string;
  /** A snapshot of an empty cluster. */
  readonly seed: string;
  readonly recipient: string;
  readonly megabytes: number;
  readonly minutes: number;
  readonly minutesPerBase: number;
}

export const clusterId = "c1";
const timeline = { id: "000001-00000000", clusterId, parent: null, otherHistories: [] };
const writesPerSecond = 100;
const objectBytes = 3_500;
const nodes = 900;
const compactionSeconds = 300;
const noise = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(1 << 22));

/** @returns the last point, and the times of the bases. */
export async function writeRepository(shape: RepositoryShape): Promise<{ end: Point; basesMs: number[] }> {
  const { directory, seed, recipient, megabytes, minutes, minutesPerBase } = shape;
  const platform = createNodePlatform({ log: mute });
  const encrypter = createEncrypter([recipient]);
  const pathOf = (key: string): string => {
    mkdirSync(dirname(join(directory, key)), { recursive: true });
    return join(directory, key);
  };
  const database = `${directory}.db`;
  copyFileSync(seed, database);
  truncateSync(database, statSync(database).size - digestSize);
  const startMs = Date.now() - (minutes + 1) * 60_000;
  const manifest = manifestOf({ ...timeline, createdAt: formatTime(startMs) });
  writeFileSync(pathOf(manifestKey(timeline.id)), JSON.stringify(manifest));
  const replay = await Replay.open(platform, database, startMs, {});
  const workload = new Workload(replay.point, Math.ceil((megabytes * 1e6) / objectBytes));
  let previous = "";
  const basesMs: number[] = [];

  const addSegment = async (isStored: boolean): Promise<void> => {
    const { entries, marks } = workload.take();
    const last = entries[entries.length - 1];
    const contents = { timeline: timeline.id, previous, marks, untimedIndex: 0, hash: null, entries };
    previous = fingerprintOf(last);
    const stored = isStored ? await encrypter.encrypt(gzipSync(encodeSegment(contents))) : new Uint8Array();
    const digest = createHash("sha256").update(stored).digest("hex").slice(0, 32);
    const name = {
      ...workload.point,
      first: entries[0].index,
      term: last.term,
      fingerprint: previous,
      member: "1",
      digest,
      isEncrypted: true,
    };
    const key = segmentKey(timeline.id, name);
    if (isStored) writeFileSync(pathOf(key), stored);
    await replay.apply(
      { ...contents, segment: { ...name, key, size: stored.length } },
      { index: Infinity, revision: Infinity },
    );
  };
  const addBase = async (): Promise<void> => {
    await replay.finish();
    const copy = `${directory}.base`;
    copyFileSync(database, copy);
    appendFileSync(copy, Buffer.from((await digestFile(platform.disk, copy)).sha256, "hex"));
    const { point } = workload;
    const key = baseKey(timeline.id, { ...point, member: "1", isEncrypted: true });
    const file = await encryptFile(platform.disk, encrypter, copy, pathOf(key));
    rmSync(copy);
    const { hash, compactRevision } = await replay.hash();
    const createdAt = formatTime(point.timeMs);
    const facts = {
      clusterId,
      createdAt,
      verifiedAt: createdAt,
      endpoint: "",
      recipients: [recipient],
      witnessed: true,
    };
    const position = { timeline: timeline.id, index: point.index, revision: point.revision, hash, compactRevision };
    writeFileSync(pathOf(`${key}.json`), JSON.stringify({ ...facts, ...file, ...position, manifest }));
    basesMs.push(point.timeMs);
  };

  for (let object = 0; object < workload.objects; object++) {
    workload.putObject(object, startMs);
    if (object % 1_000 === 0) await addSegment(false);
  }
  workload.compact(workload.point.revision);
  await addSegment(false);
  let compacted = workload.point.revision + 1;
  for (let second = 0; second < minutes * 60; second++) {
    if (second % (minutesPerBase * 60) === 0) await addBase();
    for (let write = 1; write <= writesPerSecond; write++) {
      const timeMs = startMs + second * 1_000 + (write * 1_000) / writesPerSecond;
      if (write % 10 === 0) workload.putObject(((second * 10 + write / 10) * 7_919) % workload.objects, timeMs);
      else workload.putLease(timeMs);
    }
    if (second % compactionSeconds === compactionSeconds - 1) {
      workload.compact(compacted);
      compacted = workload.point.revision;
    }
    await addSegment(true);
  }
  await replay.close();
  rmSync(database);
  return { end: workload.point, basesMs };
}

export function objectKey(object: number): string {
  return `/registry/configmaps/namespace-${object % 100}/settings-${object}`;
}

/** The API server's transactions. */
class Workload {
  point: Point;
  readonly objects: number;
  readonly #modRevisions = new Map<string, number>();
  #entries: Entry[] = [];
  #marks: Point[] = [];
  #leases = 0;

  constructor(point: Point, objects: number) {
    this.point = point;
    this.objects = objects;
  }

  putObject(object: number, timeMs: number): void {
    const at = (this.point.revision * 1_009) % (noise.length - 1_000);
    const data = { token: noise.toString("base64", at, at + 750), settings: "name: value\n".repeat(165) };
    this.#put(objectKey(object), { apiVersion: "v1", kind: "ConfigMap", data }, "helm", timeMs);
  }

  putLease(timeMs: number): void {
    const name = `node-${this.#leases++ % nodes}`;
    const spec = { holderIdentity: name, leaseDurationSeconds: 40, renewTime: formatTime(timeMs) };
    const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", spec };
    this.#put(`/registry/leases/kube-node-lease/${name}`, lease, "kubelet", timeMs);
  }

  compact(revision: number): void {
    const request = CompactionRequest.encode({ revision: BigInt(revision), physical: false }).finish();
    this.#add("compaction", request, this.point);
  }

  /** What was written since the last call. */
  take(): { entries: Entry[]; marks: Point[] } {
    const taken = { entries: this.#entries, marks: this.#marks };
    [this.#entries, this.#marks] = [[], []];
    return taken;
  }

  #put(key: string, object: { apiVersion: string; [field: string]: unknown }, manager: string, timeMs: number): void {
    const [namespace, name] = key.split("/").slice(-2);
    const uid = createHash("md5").update(key).digest("hex");
    const time = `${formatTime(timeMs).slice(0, 19)}Z`;
    const managedFields = [
      {
        manager,
        operation: "Update",
        apiVersion: object.apiVersion,
        time,
        fieldsType: "FieldsV1",
        fieldsV1: { "f:spec": {} },
      },
    ];
    const value = Buffer.from(JSON.stringify({ ...object, metadata: { name, namespace, uid, managedFields } }));
    const revision = this.point.revision + 1;
    this.#add("txn", guardedPut(Buffer.from(key), this.#modRevisions.get(key) ?? 0, value), { revision, timeMs });
    this.#modRevisions.set(key, revision);
  }

  #add(kind: "txn" | "compaction", request: Uint8Array, { revision, timeMs }: Omit<Point, "index">): void {
    const index = this.point.index + 1;
    const data = encodeRaftRequest(kind, request, { id: BigInt(index), username: "", authRevision: 0n });
    this.#entries.push({ type: EntryType.Normal, term: 2, index, data });
    this.#marks.push((this.point = { index, revision, timeMs }));
  }
}
