/**
 * quorate's storage engine and upstream bbolt alternately write to one file. Needs Go and its module proxy (or a filled
 * module cache):
 *
 *     npm run test:interop -- test/interop/bbolt
 */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { createNodePlatform, createStderrLogger } from "../../../src/platform/node/index.ts";
import type { Bucket } from "../../../src/storage/bbolt/bucket.ts";
import { checkDatabase } from "../../../src/storage/bbolt/check.ts";
import { BoltDb } from "../../../src/storage/bbolt/db.ts";
import { removeDirectory, temporaryDirectory } from "../../support/fixture.ts";
import { RecordedDisk } from "../../support/recorded-disk.ts";
import { shrinkStep } from "../../support/shrink-step.ts";
import { buildGo, buildMs, hasGo } from "../go-build.ts";

const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
if (!hasGo) console.warn("bbolt interop: skipped, the go command is missing");

let directory: string;
let tool: string;

beforeAll(() => {
  directory = temporaryDirectory();
  tool = join(directory, "bbolt");
  if (hasGo) buildGo("bbolt", tool);
}, buildMs);
afterAll(() => removeDirectory(directory));

function run(...parameters: string[]): string {
  return execFileSync(tool, parameters, { encoding: "utf8", maxBuffer: 1 << 30 });
}

/** The same text as the tool's `dump`. */
function dump(path: string): string {
  const db = BoltDb.open(disk, path, { readOnly: true });
  const tx = db.begin(false);
  const lines: string[] = [];
  const walk = (name: string, bucket: Bucket): void => {
    lines.push(`${name} sequence ${bucket.sequence}`);
    const cursor = bucket.cursor();
    for (let more = cursor.first(); more; more = cursor.next()) {
      const child = cursor.isBucket ? bucket.bucket(cursor.key) : undefined;
      if (child !== undefined) walk(`${name}/${Buffer.from(cursor.key).toString()}`, child);
      else
        lines.push(`${name}/${Buffer.from(cursor.key).toString("hex")}=${Buffer.from(cursor.value).toString("hex")}`);
    }
  };
  const names = tx.cursor();
  for (let more = names.first(); more; more = names.next()) {
    const bucket = tx.bucket(names.key);
    if (bucket !== undefined) walk(Buffer.from(names.key).toString(), bucket);
  }
  tx.rollback();
  db.close();
  return lines.map((line) => `${line}\n`).join("");
}

/** A seeded xorshift generator, so that a seed reproduces a failure. */
function generator(seed: number): (limit: number) => number {
  let state = seed >>> 0 || 1;
  return (limit) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % limit;
  };
}

async function writeRandomly(path: string, seed: number, storeFreelist: boolean): Promise<void> {
  const random = generator(seed);
  const db = BoltDb.open(disk, path, { storeFreelist, noSync: true, pageCacheBytes: 1 << 20 });
  for (let transaction = 0; transaction < 20; transaction++) {
    const tx = db.begin(true);
    let bucket = tx.root.createBucket(Buffer.from(`bucket${random(3)}`));
    if (random(3) === 0) bucket = bucket.createBucket(Buffer.from("zz-nested"));
    bucket.sequence += 1n;
    bucket.fillPercent = random(2) === 0 ? 0.9 : 0.5;
    for (let count = random(300); count > 0; count--) {
      const key = Buffer.from(`key-${String(random(3000)).padStart(6, "0")}`);
      if (random(3) === 0) bucket.delete(key);
      else bucket.put(key, Buffer.alloc(random(50) === 0 ? random(20_000) : random(400), random(256)));
    }
    if (random(8) === 0) tx.root.deleteBucket(Buffer.from(`bucket${random(3)}`));
    if (random(10) === 0) tx.rollback();
    else await tx.commit();
    expect(checkDatabase(db)).toEqual([]);
  }
  // A long run of rows through the append path, as the backend writes them.
  const tx = db.begin(true);
  const rows = tx.root.createBucket(Buffer.from("rows"));
  rows.fillPercent = 0.9;
  const first = Number(rows.sequence);
  const keyOf = (index: number): Buffer => Buffer.from(String(first + index).padStart(17, "0"));
  const value = Buffer.alloc(random(600), 7);
  const appender = rows.appender({
    keySize: () => 17,
    writeKey: (index, target, offset) => target.set(keyOf(index), offset),
    value: () => value,
  });
  const count = random(3000);
  appender.append(0, count >> 2);
  appender.append(count >> 2, count);
  rows.sequence = BigInt(first + count);
  for (let index = 0; index < random(2000); index++) rows.delete(Buffer.from(String(index).padStart(17, "0")));
  await tx.commit();
  db.close();
}

test.skipIf(!hasGo).each([1, 2, 3, 4, 5, 6])(
  "bbolt and quorate alternately write to one file and read the same contents (seed %i)",
  async (seed) => {
    const path = join(directory, `turns-${seed}`);
    for (let round = 0; round < 8; round++) {
      const isQuorateRound = (seed + round) % 2 === 0;
      const stored = (seed + round) % 3 === 0;
      if (isQuorateRound) await writeRandomly(path, seed * 100 + round, stored);
      else run(stored ? "write-sync" : "write", path, String(seed * 100 + round), "20");
      expect(run("check", path)).toBe("");
      const db = BoltDb.open(disk, path, { readOnly: true });
      expect(checkDatabase(db)).toEqual([]);
      db.close();
      expect(dump(path) === run("dump", path)).toBe(true);
    }
  },
  600_000,
);

const metaPages = [0, 4096];

function txidsOf(file: Uint8Array): bigint[] {
  return metaPages.map((position) => Buffer.from(file.buffer).readBigUInt64LE(position + 16 + 48));
}

/** A copy of the file with its newest meta page invalidated, so that the older meta page applies. */
function withoutNewestMeta(file: Uint8Array): Uint8Array {
  const [first, second] = txidsOf(file);
  const corrupt = new Uint8Array(file);
  const position = metaPages[first > second ? 0 : 1];
  corrupt.fill(0, position + 16, position + 80);
  return corrupt;
}

test.skipIf(!hasGo).each([false, true])(
  "bbolt accepts a shrinking file after every fsync and truncation, and can write to it (free list stored: %s)",
  async (storeFreelist) => {
    const path = join(directory, `shrunk-${storeFreelist}`);
    const write = storeFreelist ? "write-sync" : "write";
    run(write, path, "7", "60");
    const recorded = new RecordedDisk();
    recorded.add("db", new Uint8Array(readFileSync(path)));
    const db = BoltDb.open(recorded, "db", { storeFreelist });
    const tx = db.begin(true);
    for (const name of ["bucket0", "bucket1", "bucket2"]) {
      const bucket = tx.bucket(Buffer.from(name))!;
      // Pages of nested buckets are not moved; etcd has no nested buckets.
      bucket.deleteBucket(Buffer.from("zz-nested"));
      for (let key = 0; key < 1500; key++) bucket.delete(Buffer.from(`key-${String(key).padStart(6, "0")}`));
    }
    await tx.commit();

    const pages = db.meta.highWater;
    const file = recorded.file("db");
    const images: Uint8Array[] = [];
    const captureImage = (): void => void images.push(new Uint8Array(file.contents));
    const sync = file.syncSync.bind(file);
    file.syncSync = () => {
      sync();
      captureImage();
    };
    for (let step = 0; step < 8; step++) {
      await shrinkStep(db, 60);
      captureImage();
      // As in bbolt, the older meta page is valid from the end of a commit until the next commit writes pages.
      images.push(withoutNewestMeta(file.contents));
    }
    expect(db.meta.highWater).toBeLessThan(pages * 0.8);
    expect(file.size()).toBe(db.meta.highWater * 4096);
    db.close();
    for (const [index, contents] of images.entries()) {
      writeFileSync(path, contents);
      expect(run("check", path), `image ${index}`).toBe("");
    }
    expect(images).toHaveLength(8 * 4);

    writeFileSync(path, file.contents);
    run(write, path, "8", "20");
    expect(run("check", path)).toBe("");
    expect(dump(path) === run("dump", path)).toBe(true);
  },
  120_000,
);
