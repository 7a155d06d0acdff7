/** The end of a damaged log: what etcd repairs is repaired, what it refuses is refused, and nothing is given up that it need not be. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { describe, expect, test } from "vitest";
import { beginLog, drawBrokenLog, outcomeOf } from "../../../test/support/broken-logs.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { FRAME_SIZE, readFrame } from "./record.ts";

test("whatever lies behind the last record, it is read, repaired or refused as etcd does", () => {
  const recorded = readFileSync(join(import.meta.dirname, "testdata", "broken-logs.txt"), "utf8");
  const lines = recorded.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  expect(lines).toHaveLength(400);
  expect(lines.map((_, index) => `${index + 1} ${outcomeOf(drawBrokenLog(index + 1))}`)).toEqual(lines);
});

test.each([
  ["damage when others follow it", 2, "refused"],
  ["a cut write when it is the last", 4, "repaired 3"],
])("a record that seems to end in the middle of its data is %s", (_what, broken, outcome) => {
  const encoder = beginLog();
  let lengthAt = 0;
  for (let index = 1; index <= 4; index++) {
    encoder.addEntry({ type: EntryType.Normal, term: 1, index, data: new Uint8Array(40).fill(7) });
    // Behind the key of the record's data.
    if (index === broken) lengthAt = encoder.buffer.subarray(0, encoder.length).lastIndexOf(0x1a) + 1;
  }
  const bytes = new Uint8Array(encoder.length + 512);
  bytes.set(encoder.buffer.subarray(0, encoder.length));
  bytes[lengthAt] += 9;
  expect(outcomeOf(bytes)).toBe(outcome);
});

describe("a length field", () => {
  const sectorSize = 512;

  /** Entries of these sizes, each with a state behind it, in a file with room behind them, and where each record begins. */
  function logOf(sizes: readonly number[]): { bytes: Uint8Array; starts: number[]; end: number } {
    const encoder = beginLog();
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

  test("before the last entry is refused with any one bit flipped, unless it still says the same", () => {
    // Every count of zeros behind a record.
    const { bytes, starts } = logOf([40, 41, 42, 43, 44, 45, 46, 47, 700, 0]);
    for (const start of starts.slice(0, -2)) {
      for (let bit = 0; bit < 8 * FRAME_SIZE; bit++) {
        const damaged = bytes.slice();
        damaged[start + (bit >> 3)] ^= 1 << (bit & 7);
        const isSame = isDeepStrictEqual(readFrame(damaged, start), readFrame(bytes, start));
        expect(outcomeOf(damaged), `bit ${bit} at ${start}`).toBe(isSame ? "read 10" : "refused");
      }
    }
  });

  test.each([
    [0x00, "read"],
    [0xff, "repaired"],
  ])("that is filled with %i is refused, but ends the log from the last entry on", (byte, ending) => {
    const { bytes, starts } = logOf([40, 1_500_000, 40]);
    const outcomes = starts.map((start) => outcomeOf(bytes.slice().fill(byte, start, start + FRAME_SIZE)));
    expect(outcomes).toEqual([...starts.slice(0, -2).map(() => "refused"), `${ending} 2`, `${ending} 3`]);
  });

  test("is never blamed for sectors that a crash kept from the disk, wherever their borders fall", () => {
    for (let size = 0; size < sectorSize; size += 8) {
      const { bytes, starts } = logOf([size, 200, 200]);
      const synced = starts[5];
      const border = (Math.floor(synced / sectorSize) + 1) * sectorSize;
      expect(outcomeOf(bytes.slice().fill(0, synced, border)), `first sector, ${size}`).toBe("read 1");
      expect(outcomeOf(bytes.slice().fill(0, border)), `later sectors, ${size}`).not.toBe("refused");
    }
  });

  test("is never blamed for a file that ends too early", () => {
    const { bytes, starts, end } = logOf([40, 41]);
    for (let length = starts[4]; length < end; length++) {
      expect(outcomeOf(bytes.subarray(0, length)), `${length} bytes`).not.toBe("refused");
    }
  });
});
