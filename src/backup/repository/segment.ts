/**
 * The contents of a segment, before gzip and age:
 *
 *     one line of JSON ({@link SegmentHeader}), then for each entry: its size (4 bytes, big-endian) and a raftpb.Entry
 */
import { createHash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import { decodeEntry, sizeOfEntry, writeEntry } from "../../wire/raft/entry-codec.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { formatVersion, type Point } from "./repository.ts";

export interface SegmentHeader {
  readonly timeline: string;
  /** The fingerprint of the entry before the first one; empty at the start of a timeline. */
  readonly previous: string;
  /** Ascending. An entry was applied no later than the first mark at or after it. */
  readonly marks: readonly Point[];
  /** The entries up to this index may have been applied long before the time of their mark. 0 if there are none. */
  readonly untimedIndex: number;
  /** A HashKV that the uploader computed at a revision up to the end of this segment. */
  readonly hash: KeyValueHash | null;
}

export interface SegmentContents extends SegmentHeader {
  readonly entries: readonly Entry[];
}

/** A segment ends after a few megabytes, but one entry may be as large as `--max-request-bytes`. */
export const segmentBytesMax = 1 << 30;

/**
 * Whether an entry occurs in only one history. A request holds a unique ID, whereas two clusters may have the same empty
 * entry or configuration change at one index. Every segment ends with a request.
 */
export function isRequest({ type, data }: Entry): boolean {
  return type === EntryType.Normal && data.length > 0;
}

export function fingerprintOf({ index, term, data }: Entry): string {
  return createHash("sha256").update(`${index} ${term} `).update(data).digest("hex").slice(0, 16);
}

export function encodeSegment({ timeline, previous, marks, untimedIndex, hash, entries }: SegmentContents): Uint8Array {
  assert(
    entries.every(({ index }, at) => index === entries[0].index + at),
    "a segment's entries are consecutive",
  );
  assert(
    marks.every(
      (mark, at) => at === 0 || (mark.index > marks[at - 1].index && mark.revision >= marks[at - 1].revision),
    ),
    "a segment's revisions do not decrease",
  );
  // Each mark is stored as its differences from the one before.
  const differences = marks.map(({ index, revision, timeMs }, at) => {
    const before = marks[at - 1] ?? { index: 0, revision: 0, timeMs: 0 };
    return [index - before.index, revision - before.revision, timeMs - before.timeMs];
  });
  const fields = { format: formatVersion, timeline, previous, hash, marks: differences };
  const header = `${JSON.stringify(untimedIndex === 0 ? fields : { ...fields, untimedIndex })}\n`;
  const bytes = Buffer.allocUnsafeSlow(entries.reduce((sum, entry) => sum + 4 + sizeOfEntry(entry), header.length));
  let offset = bytes.write(header, "latin1");
  for (const entry of entries) offset = writeEntry(entry, bytes, bytes.writeUInt32BE(sizeOfEntry(entry), offset));
  return bytes;
}

/** The entries are views of `bytes`. @throws {Error} if the bytes are not a segment. */
export function decodeSegment(bytes: Buffer): SegmentContents {
  let offset = bytes.indexOf("\n") + 1;
  const header = JSON.parse(bytes.toString("latin1", 0, offset)) as Omit<SegmentHeader, "marks" | "untimedIndex"> & {
    format: number;
    untimedIndex?: number;
    marks: number[][];
  };
  if (header.format !== formatVersion) throw new Error(`its format ${JSON.stringify(header.format)} is unknown`);
  const marks: Point[] = [];
  for (const [index, revision, timeMs] of header.marks) {
    const before = marks.at(-1) ?? { index: 0, revision: 0, timeMs: 0 };
    marks.push({ index: before.index + index, revision: before.revision + revision, timeMs: before.timeMs + timeMs });
  }
  const entries: Entry[] = [];
  while (offset < bytes.length) {
    const end = offset + 4 + bytes.readUInt32BE(offset);
    if (end > bytes.length) throw new Error("its last entry is incomplete");
    const entry = decodeEntry(bytes, offset + 4, end);
    if (entries.length > 0 && entry.index !== entries[0].index + entries.length)
      throw new Error("its entries have a gap");
    entries.push(entry);
    offset = end;
  }
  const { timeline, previous, hash, untimedIndex = 0 } = header;
  return { timeline, previous, hash, untimedIndex, marks, entries };
}
