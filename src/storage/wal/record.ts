/**
 * One record of the write-ahead log, as bytes. Source: etcd server/storage/wal/{encoder,decoder}.go, walpb/record.proto.
 *
 * ```text
 * ┌─────────────────────────────────┬────────────────────┬──────────────┐
 * │ length field, 8 bytes, LE       │ record (protobuf)  │ 0..7 zeros   │ next record, 8-aligned
 * └─────────────────────────────────┴────────────────────┴──────────────┘
 *   bits 0-55  size of the record     1 type  varint
 *   bits 56-58 padding length         2 crc   varint: CRC-32C over the data of all records so far
 *   bit 63     has padding            3 data  bytes, omitted in the crc record
 * ```
 *
 * A length field of zero marks the end of the records: segments are longer than their contents.
 */
import { RaftDecodeError, Reader } from "../../wire/raft/reader.ts";

export const RecordType = {
  /** The member and cluster ID; opaque here. The same in every segment of a WAL. */
  Metadata: 1,
  Entry: 2,
  HardState: 3,
  /** First record of a segment: the running checksum up to here. */
  Crc: 4,
  Snapshot: 5,
} as const;
export type RecordType = (typeof RecordType)[keyof typeof RecordType];

export const FRAME_SIZE = 8;
/** Maximum size of the type, the checksum, and the data's key and length: 2 + 6 + 6. */
export const RECORD_HEAD_SIZE_MAX = 14;
/** A disk writes sectors of this size atomically. */
export const SECTOR_SIZE = 512;

/** Maximum data size of one record, so that its length fits a 32-bit varint. Raft entries are far smaller. */
export const RECORD_DATA_SIZE_MAX = 0x3fff_ffff;

/**
 * Writes the length field at `offset` for a record of `size` bytes that follows it, and the zeros after the record.
 *
 * @returns the offset of the next record.
 */
export function writeFrame(target: Uint8Array, offset: number, size: number): number {
  const padding = paddingOf(size);
  writeUint32(target, offset, size);
  writeUint32(target, offset + 4, 0);
  if (padding !== 0) target[offset + 7] = 0x80 | padding;
  const end = offset + FRAME_SIZE + size;
  target.fill(0, end, end + padding);
  return end + padding;
}

/** Number of padding bytes after a record of `size` bytes. */
export function paddingOf(size: number): number {
  return -size & 7;
}

function writeUint32(target: Uint8Array, offset: number, value: number): void {
  target[offset] = value;
  target[offset + 1] = value >>> 8;
  target[offset + 2] = value >>> 16;
  target[offset + 3] = value >>> 24;
}

/** Reads a length field. `size` may be anything up to 2^56: check it against what the file can hold. */
export function readFrame(bytes: Uint8Array, offset: number): { size: number; padding: number } {
  const low = readUint32(bytes, offset);
  const high = bytes[offset + 4] | (bytes[offset + 5] << 8) | (bytes[offset + 6] << 16);
  const top = bytes[offset + 7];
  return { size: high * 0x1_0000_0000 + low, padding: (top & 0x80) === 0 ? 0 : top & 7 };
}

/** Whether the eight bytes at `offset` are all zero. */
export function isEndMark(bytes: Uint8Array, offset: number): boolean {
  return readUint32(bytes, offset) === 0 && readUint32(bytes, offset + 4) === 0;
}

function readUint32(bytes: Uint8Array, offset: number): number {
  return (bytes[offset] | (bytes[offset + 1] << 8) | (bytes[offset + 2] << 16) | (bytes[offset + 3] << 24)) >>> 0;
}

/** A parsed record, reused from one to the next: `[dataStart, dataEnd)` of the bytes it was parsed from. */
export interface RecordView {
  type: number;
  crc: number;
  dataStart: number;
  dataEnd: number;
}

/** Parses the record in `[start, end)` into `record`. @throws {RaftDecodeError} when it is not protobuf. */
export function parseRecord(bytes: Uint8Array, start: number, end: number, record: RecordView): void {
  record.type = 0;
  record.crc = 0;
  record.dataStart = end;
  record.dataEnd = end;
  const reader = new Reader(bytes, start, end);
  for (let key = reader.key(); key !== 0; key = reader.key()) {
    if (key === 0x08) record.type = reader.counter();
    else if (key === 0x10) record.crc = reader.counter();
    else if (key === 0x1a) {
      const data = reader.view();
      record.dataEnd = reader.position;
      record.dataStart = reader.position - data.length;
    } else reader.skip(key);
  }
  if (record.crc > 0xffff_ffff) throw new RaftDecodeError("checksum of more than 32 bits");
}

/**
 * Distinguishes a torn write from later corruption. A record is torn if, split at sector boundaries, some part is all
 * zeros and so was never written.
 *
 * @param start - offset of the record in `bytes`, after its length field; `end` is after its padding.
 * @param fileOffset - the file offset of `start`.
 */
export function isTorn(bytes: Uint8Array, start: number, end: number, fileOffset: number): boolean {
  let position = start;
  let sectorEnd = start + SECTOR_SIZE - (fileOffset % SECTOR_SIZE);
  while (position < end) {
    const partEnd = Math.min(sectorEnd, end);
    while (position < partEnd && bytes[position] === 0) position++;
    if (position === partEnd) return true;
    position = partEnd;
    sectorEnd += SECTOR_SIZE;
  }
  return false;
}
