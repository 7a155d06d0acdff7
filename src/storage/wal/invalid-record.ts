/**
 * Examines an invalid record to distinguish a torn write from corruption. etcd treats three cases as a torn write: a
 * record that does not fit its file, a sector of zeros in it, and fields that end beyond the record. The last case
 * comes from the generated decoder of its `Record` message, so it matters which error comes first; the order of its
 * checks is kept here. Source: etcd server/storage/wal/decoder.go and walpb/record.pb.go.
 */
import { RecordType } from "./record.ts";

/**
 * The result of etcd's generated decoder for a record.
 *
 *   - `complete`: every field is present, so the checksum decides;
 *   - `truncated`: it ends in the middle of a field, which etcd treats as a torn write;
 *   - `invalid`: it violates the format before that point.
 */
export type Decoded =
  | { readonly kind: "complete"; readonly type: bigint }
  | { readonly kind: "truncated" }
  | { readonly kind: "invalid"; readonly reason: string };

/** The maximum of Go's `int`, in which the decoder adds up lengths. */
const INT_MAX = 2n ** 63n - 1n;
const WIRE_TYPE_MAX = 5;

class TruncatedError extends Error {}
class InvalidError extends Error {}

/**
 * Decodes the record in `[start, end)` as etcd's own decoder does. Slow: only for records that have already failed to
 * parse.
 */
export function decodeAsEtcd(bytes: Uint8Array, start: number, end: number): Decoded {
  const fields = new Fields(bytes, start, end);
  let type = 0n;
  try {
    while (fields.position < end) {
      const before = fields.position;
      const key = fields.varint();
      const number = BigInt.asIntN(32, key >> 3n);
      const wireType = Number(key & 7n);
      if (wireType === 4) throw new InvalidError("wiretype end group for non-group");
      if (number <= 0n) throw new InvalidError(`illegal tag ${number}`);
      if (number <= 3n && wireType !== (number === 3n ? 2 : 0)) throw new InvalidError(`wrong wireType = ${wireType}`);
      if (number === 1n) type = BigInt.asIntN(64, fields.varint());
      else if (number === 2n) fields.varint();
      else if (number === 3n) fields.advance(fields.length());
      else {
        fields.position = before;
        fields.skip();
      }
      if (fields.position > end) throw new TruncatedError();
    }
    return { kind: "complete", type };
  } catch (error) {
    if (error instanceof TruncatedError) return { kind: "truncated" };
    if (error instanceof InvalidError) return { kind: "invalid", reason: error.message };
    throw error;
  }
}

/** Whether `[start, end)` holds exactly one complete record in the form that etcd writes. */
export function isWellFormedRecord(bytes: Uint8Array, start: number, end: number): boolean {
  return sizeFromHeader(bytes, start, end) === end - start;
}

/**
 * The size that the record at `start` has according to its own header, which must lie before `end`.
 *
 * @returns undefined unless it begins as etcd writes it: type, checksum, data. Other bytes are unlikely to match.
 */
export function sizeFromHeader(bytes: Uint8Array, start: number, end: number): number | undefined {
  const fields = new Fields(bytes, start, end);
  try {
    if (fields.varint() !== 0x08n) return undefined;
    const type = fields.varint();
    if (type < BigInt(RecordType.Metadata) || type > BigInt(RecordType.Snapshot)) return undefined;
    if (fields.varint() !== 0x10n || fields.varint() > 0xffff_ffffn) return undefined;
    if (type === BigInt(RecordType.Crc)) return fields.position - start;
    if (fields.varint() !== 0x1an) return undefined;
    const length = Number(fields.varint());
    return fields.position - start + length;
  } catch (error) {
    if (error instanceof TruncatedError || error instanceof InvalidError) return undefined;
    throw error;
  }
}

/** Iterates over fields. A length may point far past the end, so the caller must check it. */
class Fields {
  position: number;
  readonly #bytes: Uint8Array;
  readonly #end: number;

  constructor(bytes: Uint8Array, position: number, end: number) {
    this.#bytes = bytes;
    this.position = position;
    this.#end = end;
  }

  varint(): bigint {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      if (shift >= 64n) throw new InvalidError("integer overflow");
      if (this.position >= this.#end) throw new TruncatedError();
      const byte = this.#bytes[this.position++];
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
  }

  /** Reads a length, which must not be negative as a signed 64-bit integer. */
  length(): bigint {
    const length = BigInt.asIntN(64, this.varint());
    if (length < 0n) throw new InvalidError("negative length found during unmarshaling");
    return length;
  }

  advance(length: bigint): void {
    const position = BigInt(this.position) + length;
    if (position > INT_MAX) throw new InvalidError("negative length found during unmarshaling");
    this.position = position > BigInt(this.#end) ? this.#end + 1 : Number(position);
  }

  /** Skips an unknown field, including any nested groups. */
  skip(): void {
    let depth = 0;
    while (this.position < this.#end) {
      const wireType = Number(this.varint() & 7n);
      if (wireType > WIRE_TYPE_MAX) throw new InvalidError(`illegal wireType ${wireType}`);
      if (wireType === 0) this.varint();
      else if (wireType === 1) this.advance(8n);
      else if (wireType === 2) this.advance(this.length());
      else if (wireType === 3) depth++;
      else if (wireType === 4 && depth-- === 0) throw new InvalidError("unexpected end of group");
      else if (wireType === 5) this.advance(4n);
      if (depth === 0) return;
    }
    throw new TruncatedError();
  }
}
