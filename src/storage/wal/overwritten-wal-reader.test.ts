import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { type Fate, rewrite } from "../../../test/support/overwritten-wal.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { type Entry, EntryType, type HardState, NONE } from "../../wire/raft/types.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { RecordType } from "./record.ts";
import { overwrittenSegments, readOverwrittenWal, type OverwrittenWal } from "./overwritten-wal-reader.ts";
import { segmentName } from "./segment.ts";
import { encodeWalSnapshot } from "./wal-snapshot.ts";

const metadata = Uint8Array.of(8, 1, 16, 2);
const directory = "/wal";
/** Extra space, for misplaced batches that follow one another. */
const extraBytes = 64 << 10;

/** The contents of one save. */
interface Save {
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

const entry = (index: number, term = 1, size = 60): Entry => ({
  type: EntryType.Normal,
  term,
  index,
  data: new Uint8Array(size + (index % 7)).fill(index % 251),
});

/** `count` saves of one entry each. The segment header is the first batch, and each save is another batch. */
const singleEntrySaves = (count: number): Save[] =>
  Array.from({ length: count }, (_, position) => ({
    entries: [entry(position + 1)],
    hardState: { term: 1, vote: 1n, commit: position },
  }));

function encode(saves: readonly Save[], encoder = new RecordEncoder(new Uint8Array(4096), 0)): Uint8Array {
  const start = encoder.length;
  encoder.addCrc();
  encoder.add(RecordType.Metadata, metadata);
  if (start === 0 && encoder.crc !== 0) encoder.add(RecordType.Snapshot, encodeWalSnapshot({ index: 0, term: 0 }));
  for (const { entries, hardState } of saves) {
    for (const savedEntry of entries) encoder.addEntry(savedEntry);
    encoder.addHardState(hardState);
  }
  const segment = new Uint8Array(encoder.length + extraBytes);
  segment.set(encoder.buffer.subarray(0, encoder.length));
  return segment;
}

function write(...segments: readonly Uint8Array[]): VirtualDisk {
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), new VirtualClock(new Scheduler()));
  disk.makeDirectory(directory);
  for (const [sequence, bytes] of segments.entries()) {
    const file = disk.open(`${directory}/${segmentName(sequence, sequence).name}`, "createNew");
    file.writeSync(bytes, 0);
    file.close();
  }
  return disk;
}

/** The expected contents of the WAL after `index`. */
function expectedAfter(saves: readonly Save[], index: number): Omit<OverwrittenWal, "metadata"> {
  const entries: Entry[] = [];
  for (const savedEntry of saves.flatMap((save) => save.entries)) {
    entries.length = Math.max(0, savedEntry.index - index - 1);
    if (savedEntry.index > index) entries.push(savedEntry);
  }
  return { entries, hardState: saves[saves.length - 1].hardState };
}

const headerBatch = { fate: "placed", records: 3 } as const;
const fatesOf = (...fates: readonly (Fate | number)[]): { fate: Fate }[] =>
  fates.flatMap((fate): { fate: Fate }[] =>
    typeof fate === "number" ? Array.from({ length: fate }, () => ({ fate: "placed" })) : [{ fate }],
  );

test.each<[string, readonly (Fate | number)[], number]>([
  ["a batch duplicated over the start of the segment", [20, "repeated"], 4],
  ["several duplicated batches in a row", [20, "repeated", 3, "repeated", "repeated"], 8],
  ["a misplaced batch that the database has not applied", [20, "repeated", "misplaced", 3], 20],
  ["the last batches are misplaced", [27, "repeated", "misplaced", "misplaced"], 25],
  ["a lost batch that the database has applied", [20, "repeated", "lost"], 23],
])("%s: every entry after the database's index is found", (_, fates, index) => {
  const saves = singleEntrySaves(30);
  const disk = write(rewrite(encode(saves), [headerBatch, ...fatesOf(...fates)]));
  expect(overwrittenSegments(disk, directory)).toHaveLength(1);
  expect(readOverwrittenWal(disk, directory, index)).toEqual({ metadata: undefined, ...expectedAfter(saves, index) });
});

test("a missing record after the database's index is detected", () => {
  const saves = singleEntrySaves(30);
  const overwritten = write(rewrite(encode(saves), [headerBatch, ...fatesOf(20, "repeated")]));
  expect(readOverwrittenWal(overwritten, directory, 0)).toBeUndefined();
  const lost = write(rewrite(encode(saves), [headerBatch, ...fatesOf(20, "repeated", "lost")]));
  expect(readOverwrittenWal(lost, directory, 20)).toBeUndefined();
  // An applied index beyond the end of the WAL.
  expect(readOverwrittenWal(lost, directory, 31)).toBeUndefined();
});

test("zeros after a duplicate may overwrite all earlier records; later records stay readable", () => {
  const saves = singleEntrySaves(30);
  const segment = encode(saves);
  const batches = [headerBatch, ...fatesOf(20), { fate: "repeated" as const, zeros: segment.length - extraBytes }];
  const disk = write(rewrite(segment, batches));
  expect(readOverwrittenWal(disk, directory, 22)).toEqual({ metadata: undefined, ...expectedAfter(saves, 22) });
  expect(readOverwrittenWal(disk, directory, 19)).toBeUndefined();
});

test("if a middle segment is overwritten, the metadata comes from the other segments and reading continues in the next", () => {
  const saves = singleEntrySaves(60);
  const encoder = new RecordEncoder(new Uint8Array(4096), 0);
  const segments = [0, 20, 40].map((from) => {
    encoder.useBuffer(new Uint8Array(4096));
    return encode(saves.slice(from, from + 20), encoder);
  });
  const disk = write(segments[0], rewrite(segments[1], [headerBatch, ...fatesOf(10, "repeated")]), segments[2]);
  expect(overwrittenSegments(disk, directory)).toEqual([segmentName(1, 1)]);
  expect(readOverwrittenWal(disk, directory, 30)).toEqual({ metadata, ...expectedAfter(saves, 30) });
});

test("an intact WAL is not mistaken for an overwritten one", () => {
  expect(overwrittenSegments(write(encode(singleEntrySaves(3)), new Uint8Array(4096)), directory)).toEqual([]);
});

/**
 * Histories with new terms that overwrite uncommitted entries, and batches of any fate. The last batch is never lost,
 * because no later write replaces it.
 */
const histories = fc.array(
  fc.record({
    entries: fc.nat(3),
    commits: fc.nat(4),
    isNewTerm: fc.nat(5).map((roll) => roll === 0),
    fate: fc.constantFrom<Fate>("placed", "placed", "placed", "repeated", "misplaced", "lost"),
    zeros: fc.constantFrom(0, 0, 0, 64, 1024),
  }),
  { minLength: 2, maxLength: 40 },
);

test("the WAL is read exactly as it was written or not at all, for any mix of duplicated, misplaced and lost batches", async () => {
  let read = 0;
  const check = (history: typeof histories extends fc.Arbitrary<infer T> ? T : never, applied: number): void => {
    const saves: Save[] = [];
    let [term, last, commit] = [1, 0, 0];
    for (const { entries, commits, isNewTerm } of history) {
      if (isNewTerm) {
        term++;
        last = commit + Math.floor((last - commit) / 2);
      }
      const added = Array.from({ length: entries }, () => entry(++last, term));
      commit = Math.min(last, commit + commits);
      saves.push({ entries: added, hardState: { term, vote: isNewTerm ? NONE : 1n, commit } });
    }
    const batches = history.map(({ fate, zeros }, position) => ({
      fate: position === history.length - 1 && fate === "lost" ? ("placed" as const) : fate,
      records: saves[position].entries.length + 1,
      zeros: fate === "placed" ? 0 : zeros,
    }));
    const index = Math.floor(commit * applied);
    const found = readOverwrittenWal(write(rewrite(encode(saves), [headerBatch, ...batches])), directory, index);
    if (found === undefined) return;
    read++;
    const { entries, hardState } = expectedAfter(saves, index);
    expect(found.entries).toEqual(entries);
    expect(found.hardState).toEqual(hardState);
  };
  const applied = fc.double({ min: 0.5, max: 1, noNaN: true });
  await fc.assert(fc.property(histories, applied, check), { numRuns: fullOr(500, 100) });
  expect(read).toBeGreaterThan(fullOr(50, 10));
});
