/** A start reads the database once, and builds the index from the rows in file order. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { everyNth, fullOr } from "../../test/support/counts.ts";
import { removeDirectory, temporaryDirectory } from "../../test/support/fixture.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import { NodeFile } from "../platform/node/disk-file.ts";
import { createNodePlatform, createStderrLogger } from "../platform/node/index.ts";
import { SeededRandom } from "../platform/virtual/random.ts";
import { Backend } from "../storage/backend/backend.ts";
import { RowsAtOpen } from "../storage/backend/rows-at-open.ts";
import { IndexLoader } from "./index-loader.ts";
import { restore } from "./restore.ts";
import { PairEncoder, sizeOfRow } from "./stored-pair.ts";

const { disk, clock, log } = createNodePlatform({ log: createStderrLogger("fatal") });
const unknownLease = 3n;
const pageSize = 4096;

interface Row {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
  readonly size: number;
}

let path: string;
beforeEach(() => void (path = join(temporaryDirectory(), "db")));
afterEach(() => {
  vi.restoreAllMocks();
  removeDirectory(join(path, ".."));
});

/** Writes random rows and deletes earlier ones, so that new leaves fill the free pages. @returns the remaining rows, in order. */
async function writeAgedFile(seed: number, valueBytes: (random: number) => number): Promise<Row[]> {
  const random = new SeededRandom(seed);
  const below = (limit: number): number => random.uint32() % limit;
  const backend = await Backend.open(disk, clock, log, path, { noSync: true });
  const encoder = new PairEncoder();
  let rows: Row[] = [];
  // Half of the seeds cross 32 bits.
  for (let round = 0, main = seed % 2 === 0 ? 1 : 2 ** 32 - 500, sub = 0; round < 6; round++) {
    const kept = rows.filter(() => below(3) > 0);
    for (const row of rows) if (!kept.includes(row)) backend.deleteRow(row.main, row.sub, row.isTombstone);
    await backend.commit();
    rows = kept;
    for (let count = 0; count < 250; count++) {
      [main, sub] = below(4) === 0 && count > 0 ? [main, sub + 1] : [main + 1, 0];
      const [key, isTombstone] = [below(2) === 0 ? "hot" : `key${below(80)}`, below(4) === 0];
      const [create, version, lease] = isTombstone ? [0, 0, 0n] : [main - below(2), 1 + below(9), BigInt(below(4))];
      const value = new Uint8Array(isTombstone ? 0 : valueBytes(random.uint32()));
      const bytes = encoder.encode(Buffer.from(key), create, isTombstone ? 0 : main, version, value, lease);
      backend.putRow(main, sub, isTombstone, bytes);
      rows.push({ key, main, sub, isTombstone, create, version, lease, size: sizeOfRow(bytes) });
    }
    await backend.commit();
  }
  await backend.close();
  return rows;
}

function expectedOf(rows: readonly Row[]): object[] {
  return [...new Set(rows.map(({ key }) => key))].sort().map((key) => {
    const all = rows.filter((row) => row.key === key);
    const own = all.filter((row, at) => !row.isTombstone || at === 0 || !all[at - 1].isTombstone);
    const { create, version, lease } = own[own.length - 1];
    const texts = own.map(
      ({ main, sub, isTombstone }) => `${main}${sub > 0 ? `.${sub}` : ""}${isTombstone ? "(t)" : ""}`,
    );
    const bytes = own.reduce((sum, { size }) => sum + size, 0);
    return { key, revisions: texts, create, version, lease: lease === unknownLease ? 0n : lease, bytes };
  });
}

async function start(usesOpen: boolean) {
  const loader = new IndexLoader(undefined);
  const mains: number[] = [];
  const atOpen = new RowsAtOpen({
    add(...row) {
      mains.push(row[0]);
      loader.add(...row);
    },
  });
  const backend = await Backend.open(disk, clock, log, path, { noSync: true }, usesOpen ? atOpen : undefined);
  try {
    const leaseOf = new Map<number, bigint>();
    const leases = { attach: (lease: bigint, slot: number) => lease !== unknownLease && !!leaseOf.set(slot, lease) };
    const warn = vi.fn<() => void>();
    const source = { rows: backend, leases, warn, meter: new WorkMeter() };
    const { index, currentRevision } = runToCompletion(
      restore({ ...source, loader: atOpen.isComplete ? loader : undefined }),
    );
    const keys = Array.from({ length: index.slotCount }, (_, slot) => ({
      key: Buffer.from(index.key(slot)).toString(),
      revisions: index
        .describe(index.key(slot))
        .split(/[{}, ]+/)
        .filter(Boolean),
      create: index.createRevision(slot),
      version: index.version(slot),
      lease: leaseOf.get(slot) ?? 0n,
      bytes: index.usage(slot).liveBytes + index.usage(slot).historyBytes,
    })).sort((a, b) => (a.key < b.key ? -1 : 1));
    const state = { keys, currentRevision, warnings: warn.mock.calls.length, sizeInUse: backend.sizeInUse };
    const isInOrder = mains.every((main, at, all) => at === 0 || main >= all[at - 1]);
    return { state, isComplete: atOpen.isComplete, isInOrder };
  } finally {
    await backend.close();
  }
}

const shapes = {
  small: (random: number) => random % 200,
  objects: (random: number) => 2000 + (random % 8000),
  /** Some leaves span two or three chunks. */
  mixed: (random: number) => (random % 150 === 0 ? 300_000 + (random % 1_200_000) : random % 3000),
};

test.each(
  everyNth(
    4,
    [1, 2, 3, 4].flatMap((seed) => Object.entries(shapes).map((shape) => [seed, ...shape] as const)),
  ),
)(
  "seed %i with %s rows: file order and revision order both give the model's index",
  async (seed, _name, valueBytes) => {
    const rows = await writeAgedFile(seed, valueBytes);
    const reads = [vi.spyOn(NodeFile.prototype, "read"), vi.spyOn(NodeFile.prototype, "readSync")];
    const { state, isComplete, isInOrder } = await start(true);
    const readBytes = reads.flatMap(({ mock }) => mock.calls).reduce((sum, [target]) => sum + target.length, 0);
    expect({ isComplete, isInOrder }).toEqual({ isComplete: true, isInOrder: false });
    expect(state.keys).toEqual(expectedOf(rows));
    expect(state.currentRevision).toBe(rows[rows.length - 1].main);
    const newest = new Map(rows.map(({ key, lease }) => [key, lease]));
    expect(state.warnings).toBe([...newest.values()].filter((lease) => lease === unknownLease).length);
    const highWater = Math.max(...[0, pageSize].map((meta) => readFileSync(path).readUInt32LE(meta + 56)));
    expect(readBytes).toBeGreaterThanOrEqual(highWater * pageSize);
    expect(readBytes).toBeLessThan(highWater * pageSize + 0.1 * state.sizeInUse + (64 << 10));
    expect(state).toEqual((await start(false)).state);
  },
);

test("a corrupt file has the same outcome in both orders", async () => {
  await writeAgedFile(1, shapes.small);
  const intact = readFileSync(path);
  const random = new SeededRandom(1);
  const pages = Math.max(...[0, pageSize].map((meta) => intact.readUInt32LE(meta + 56)));
  const somePage = (): number => (2 + (random.uint32() % (pages - 2))) * pageSize;
  const outcomes = new Set<string>();
  for (let trial = 0; trial < fullOr(120, 16); trial++) {
    const bytes = Buffer.from(intact);
    // A lost or misdirected write leaves a valid page with other rows.
    const from = somePage();
    if (trial % 2 === 0) intact.copy(bytes, somePage() + 8, from + 8, from + pageSize);
    else bytes[from + (random.uint32() % (trial % 4 === 1 ? 64 : pageSize))] ^= 1 << (random.uint32() % 8);
    writeFileSync(path, bytes);
    const outcomeOf = (usesOpen: boolean) => start(usesOpen).then(({ state }) => state, String);
    const outcome = await outcomeOf(true);
    expect(outcome).toEqual(await outcomeOf(false));
    outcomes.add(typeof outcome === "string" ? outcome.replace(/.*(neighbour).*/s, "$1") : "starts");
  }
  expect([...outcomes]).toEqual(expect.arrayContaining(["starts", "neighbour"]));
});
