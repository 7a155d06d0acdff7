/**
 * A WAL with a corrupt tail: quorate repairs what etcd repairs, rejects what etcd rejects, and discards no more than it
 * must.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { describe, expect, test } from "vitest";
import { beginWal, generateCorruptWal, outcomeOf } from "../../../test/support/corrupt-wals.ts";
import { everyNth } from "../../../test/support/counts.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { FRAME_SIZE, readFrame } from "./record.ts";

test("arbitrary bytes after the last record are read, repaired or rejected as in etcd", () => {
  const recorded = readFileSync(join(import.meta.dirname, "testdata", "broken-logs.txt"), "utf8");
  const lines = recorded.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  expect(lines).toHaveLength(400);
  expect(lines.map((_, index) => `${index + 1} ${outcomeOf(generateCorruptWal(index + 1))}`)).toEqual(lines);
});

test.each([
  ["corruption if other records follow it", 2, "refused"],
  ["a torn write if it is the last record", 4, "repaired 3"],
])("a record that seems to end in the middle of its data is %s", (_what, broken, outcome) => {
  const encoder = beginWal();
  let lengthAt = 0;
  for (let index = 1; index <= 4; index++) {
    encoder.addEntry({ type: EntryType.Normal, term: 1, index, data: new Uint8Array(40).fill(7) });
    // The length follows the field key of the record's data.
    if (index === broken) lengthAt = encoder.buffer.subarray(0, encoder.length).lastIndexOf(0x1a) + 1;
  }
  const bytes = new Uint8Array(encoder.length + 512);
  bytes.set(encoder.buffer.subarray(0, encoder.length));
  bytes[lengthAt] += 9;
  expect(outcomeOf(bytes)).toBe(outcome);
});

describe("a length field", () => {
  const sectorSize = 512;

  /** A WAL with entries of these sizes, each followed by a HardState, then zeros. Also returns each record's offset. */
  function walOf(sizes: readonly number[]): { bytes: Uint8Array; starts: number[]; end: number } {
    const encoder = beginWal();
    for (const [at, size] of sizes.entries()) {
      encoder.addEntry({ type: EntryType.Normal, term: 1, index: at + 1, data: new Uint8Array(size).fill(7) });
      encoder.addHardState({ term: 1, vote: 1n, commit: at });
    }
    const bytes = new Uint8Array(encoder.length + 8 * sectorSize);
    bytes.set(encoder.buffer.subarray(0, encoder.length));
    const starts: number[] = [];
    for (let offset = 0; offset < encoder.length;) {
      starts.push(offset);
      const { size, padding } = readFrame(bytes, offset);
      offset += FRAME_SIZE + size + padding;
    }
    return { bytes, starts, end: encoder.length };
  }

  test("before the last entry is rejected with any one bit flipped, unless it decodes to the same value", () => {
    // These sizes cover every padding length.
    const { bytes, starts } = walOf([40, 41, 42, 43, 44, 45, 46, 47, 700, 0]);
    for (const start of everyNth(5, starts.slice(0, -2))) {
      for (let bit = 0; bit < 8 * FRAME_SIZE; bit++) {
        const corrupted = bytes.slice();
        corrupted[start + (bit >> 3)] ^= 1 << (bit & 7);
        const isSame = isDeepStrictEqual(readFrame(corrupted, start), readFrame(bytes, start));
        expect(outcomeOf(corrupted), `bit ${bit} at ${start}`).toBe(isSame ? "read 10" : "refused");
      }
    }
  });

  test.each([
    [0x00, "read"],
    [0xff, "repaired"],
  ])("that is filled with %i is rejected, except from the last entry on, where it ends the WAL", (byte, ending) => {
    const { bytes, starts } = walOf([40, 1_500_000, 40]);
    const outcomes = starts.map((start) => outcomeOf(bytes.slice().fill(byte, start, start + FRAME_SIZE)));
    expect(outcomes).toEqual([...starts.slice(0, -2).map(() => "refused"), `${ending} 2`, `${ending} 3`]);
  });

  test("is never reported as corrupt when a crash lost sectors, wherever their boundaries fall", () => {
    for (let size = 0; size < sectorSize; size += 8) {
      const { bytes, starts } = walOf([size, 200, 200]);
      const synced = starts[5];
      const boundary = (Math.floor(synced / sectorSize) + 1) * sectorSize;
      expect(outcomeOf(bytes.slice().fill(0, synced, boundary)), `first sector, ${size}`).toBe("read 1");
      expect(outcomeOf(bytes.slice().fill(0, boundary)), `later sectors, ${size}`).not.toBe("refused");
    }
  });

  test("is never reported as corrupt when the file is truncated", () => {
    const { bytes, starts, end } = walOf([40, 41]);
    for (let length = starts[4]; length < end; length++) {
      expect(outcomeOf(bytes.subarray(0, length)), `${length} bytes`).not.toBe("refused");
    }
  });
});
