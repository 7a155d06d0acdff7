import fc from "fast-check";
import { expect, test } from "vitest";
import { type Fate, rewrite } from "../../../test/support/overwritten-log.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { type Entry, EntryType, type HardState, NONE } from "../../wire/raft/types.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { RecordType } from "./record.ts";
import { overwrittenSegments, readOverwrittenWal, type OverwrittenWal } from "./overwritten-wal-reader.ts";
import { segmentName } from "./segment.ts";
import { encodeWalSnapshot } from "./wal-snapshot.ts";

const metadata = Uint8Array.of(8, 1, 16, 2);
const directory = "/wal";
/** For what is written behind each other at the wrong place. */
const roomBehind = 64 << 10;

/** What is saved at a time. */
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

/** `count` saves of one entry each; the head of the segment is the first batch, and each save another one. */
const plain = (count: number): Save[] =>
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
    for (const one of entries) encoder.addEntry(one);
    encoder.addHardState(hardState);
  }
  const segment = new Uint8Array(encoder.length + roomBehind);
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

/** What the log says behind `index`. */
function truth(saves: readonly Save[], index: number): Omit<OverwrittenWal, "metadata"> {
  const entries: Entry[] = [];
  for (const one of saves.flatMap((save) => save.entries)) {
    entries.length = Math.max(0, one.index - index - 1);
    if (one.index > index) entries.push(one);
  }
  return { entries, hardState: saves[saves.length - 1].hardState };
}

const head = { fate: "placed", records: 3 } as const;
const fatesOf = (...fates: readonly (Fate | number)[]): { fate: Fate }[] =>
  fates.flatMap((fate): { fate: Fate }[] =>
    typeof fate === "number" ? Array.from({ length: fate }, () => ({ fate: "placed" })) : [{ fate }],
  );

test.each<[string, readonly (Fate | number)[], number]>([
  ["a batch once more over the beginning", [20, "repeated"], 4],
  ["several behind each other", [20, "repeated", 3, "repeated", "repeated"], 8],
  ["one that stands there alone, newer than what the database has", [20, "repeated", "misplaced", 3], 20],
  ["the last ones stand there alone", [27, "repeated", "misplaced", "misplaced"], 25],
  ["one that is lost, and that the database has", [20, "repeated", "lost"], 23],
])("%s: every entry after the database's index is found", (_, fates, index) => {
  const saves = plain(30);
  const disk = write(rewrite(encode(saves), [head, ...fatesOf(...fates)]));
  expect(overwrittenSegments(disk, directory)).toHaveLength(1);
  expect(readOverwrittenWal(disk, directory, index)).toEqual({ metadata: undefined, ...truth(saves, index) });
});

test("a missing record after the database's index is detected", () => {
  const saves = plain(30);
  const overwritten = write(rewrite(encode(saves), [head, ...fatesOf(20, "repeated")]));
  expect(readOverwrittenWal(overwritten, directory, 0)).toBeUndefined();
  const lost = write(rewrite(encode(saves), [head, ...fatesOf(20, "repeated", "lost")]));
  expect(readOverwrittenWal(lost, directory, 20)).toBeUndefined();
  // Nobody else's log has such an index.
  expect(readOverwrittenWal(lost, directory, 31)).toBeUndefined();
});

test("zeros after a copy may reach over it all: what was written later is left", () => {
  const saves = plain(30);
  const segment = encode(saves);
  const batches = [head, ...fatesOf(20), { fate: "repeated" as const, zeros: segment.length - roomBehind }];
  const disk = write(rewrite(segment, batches));
  expect(readOverwrittenWal(disk, directory, 22)).toEqual({ metadata: undefined, ...truth(saves, 22) });
  expect(readOverwrittenWal(disk, directory, 19)).toBeUndefined();
});

test("a later segment is overwritten: the others say whose log it is, and it goes on in the next", () => {
  const saves = plain(60);
  const encoder = new RecordEncoder(new Uint8Array(4096), 0);
  const segments = [0, 20, 40].map((from) => {
    encoder.useBuffer(new Uint8Array(4096));
    return encode(saves.slice(from, from + 20), encoder);
  });
  const disk = write(segments[0], rewrite(segments[1], [head, ...fatesOf(10, "repeated")]), segments[2]);
  expect(overwrittenSegments(disk, directory)).toEqual([segmentName(1, 1)]);
  expect(readOverwrittenWal(disk, directory, 30)).toEqual({ metadata, ...truth(saves, 30) });
});

test("a sound log is not taken for an overwritten one", () => {
  expect(overwrittenSegments(write(encode(plain(3)), new Uint8Array(4096)), directory)).toEqual([]);
});

/** Terms that begin anew behind what is committed, and batches of any fate. The last one is never lost: nothing came over it. */
const lives = fc.array(
  fc.record({
    entries: fc.nat(3),
    commits: fc.nat(4),
    isNewTerm: fc.nat(5).map((chance) => chance === 0),
    fate: fc.constantFrom<Fate>("placed", "placed", "placed", "repeated", "misplaced", "lost"),
    zeros: fc.constantFrom(0, 0, 0, 64, 1024),
  }),
  { minLength: 2, maxLength: 40 },
);

test("whatever became of the batches, the WAL is read as it was written or not at all", () => {
  let read = 0;
  const check = (life: typeof lives extends fc.Arbitrary<infer T> ? T : never, applied: number): void => {
    const saves: Save[] = [];
    let [term, last, commit] = [1, 0, 0];
    for (const { entries, commits, isNewTerm } of life) {
      if (isNewTerm) {
        term++;
        last = commit + Math.floor((last - commit) / 2);
      }
      const added = Array.from({ length: entries }, () => entry(++last, term));
      commit = Math.min(last, commit + commits);
      saves.push({ entries: added, hardState: { term, vote: isNewTerm ? NONE : 1n, commit } });
    }
    const batches = life.map(({ fate, zeros }, position) => ({
      fate: position === life.length - 1 && fate === "lost" ? ("placed" as const) : fate,
      records: saves[position].entries.length + 1,
      zeros: fate === "placed" ? 0 : zeros,
    }));
    const index = Math.floor(commit * applied);
    const found = readOverwrittenWal(write(rewrite(encode(saves), [head, ...batches])), directory, index);
    if (found === undefined) return;
    read++;
    const { entries, hardState } = truth(saves, index);
    expect(found.entries).toEqual(entries);
    expect(found.hardState).toEqual(hardState);
  };
  const applied = fc.double({ min: 0.5, max: 1, noNaN: true });
  fc.assert(fc.property(lives, applied, check), { numRuns: 500 });
  expect(read).toBeGreaterThan(50);
});
