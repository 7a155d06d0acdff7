/**
 * Examines an invalid record to distinguish a torn write from corruption. etcd treats three cases as a torn write: a
 * record that does not fit its file, a sector of zeros in it, and fields that end beyond the record. The last case
 * comes from the generated decoder of its `Record` message, so it matters which error comes first; the order of its
 * checks is kept here. Source: etcd server/storage/wal/decoder.go and walpb/record.pb.go.
 */
import { RecordType } from "./record.ts";

/**
 * What the generated decoder makes of a record.
 *
 *   - `whole`: every field is there; then the checksum decides;
 *   - `short`: it ends in the middle of a field, which etcd treats as a torn write;
 *   - `wrong`: it breaks a rule of the format before that.
 */
export type Decoded =
  | { readonly kind: "whole"; readonly type: bigint }
  | { readonly kind: "short" }
  | { readonly kind: "wrong"; readonly why: string };

/** Go's `int`: what lengths are added up in. */
const INT_MAX = 2n ** 63n - 1n;
const WIRE_TYPE_MAX = 5;

class Short extends Error {}
class Wrong extends Error {}

/** Decodes the record in `[start, end)` as etcd's own decoder does. Slow: for records that have failed already. */
export function decodeAsEtcd(bytes: Uint8Array, start: number, end: number): Decoded {
  const fields = new Fields(bytes, start, end);
  let type = 0n;
  try {
    while (fields.position < end) {
      const before = fields.position;
      const key = fields.varint();
      const number = BigInt.asIntN(32, key >> 3n);
      const wireType = Number(key & 7n);
      if (wireType === 4) throw new Wrong("wiretype end group for non-group");
      if (number <= 0n) throw new Wrong(`illegal tag ${number}`);
      if (number <= 3n && wireType !== (number === 3n ? 2 : 0)) throw new Wrong(`wrong wireType = ${wireType}`);
      if (number === 1n) type = BigInt.asIntN(64, fields.varint());
      else if (number === 2n) fields.varint();
      else if (number === 3n) fields.pass(fields.length());
      else {
        fields.position = before;
        fields.skip();
      }
      if (fields.position > end) throw new Short();
    }
    return { kind: "whole", type };
  } catch (error) {
    if (error instanceof Short) return { kind: "short" };
    if (error instanceof Wrong) return { kind: "wrong", why: error.message };
    throw error;
  }
}

/** Whether a whole record as etcd writes it lies in `[start, end)`, and nothing else. */
export function isWrittenRecord(bytes: Uint8Array, start: number, end: number): boolean {
  return sizeByHead(bytes, start, end) === end - start;
}

/**
 * The size that the record at `start` has according to its own header, which must lie before `end`.
 *
 * @returns undefined unless it begins as etcd writes it: type, checksum, data. Other bytes are unlikely to match.
 */
export function sizeByHead(bytes: Uint8Array, start: number, end: number): number | undefined {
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
    if (error instanceof Short || error instanceof Wrong) return undefined;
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
      if (shift >= 64n) throw new Wrong("integer overflow");
      if (this.position >= this.#end) throw new Short();
      const byte = this.#bytes[this.position++];
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
  }

  /** A length that is not negative, and does not lead beyond what can be counted. */
  length(): bigint {
    const length = BigInt.asIntN(64, this.varint());
    if (length < 0n) throw new Wrong("negative length found during unmarshaling");
    return length;
  }

  pass(length: bigint): void {
    const position = BigInt(this.position) + length;
    if (position > INT_MAX) throw new Wrong("negative length found during unmarshaling");
    this.position = position > BigInt(this.#end) ? this.#end + 1 : Number(position);
  }

  /** Skips an unknown field, including any nested groups. */
  skip(): void {
    let depth = 0;
    while (this.position < this.#end) {
      const wireType = Number(this.varint() & 7n);
      if (wireType > WIRE_TYPE_MAX) throw new Wrong(`illegal wireType ${wireType}`);
      if (wireType === 0) this.varint();
      else if (wireType === 1) this.pass(8n);
      else if (wireType === 2) this.pass(this.length());
      else if (wireType === 3) depth++;
      else if (wireType === 4 && depth-- === 0) throw new Wrong("unexpected end of group");
      else if (wireType === 5) this.pass(4n);
      if (depth === 0) return;
    }
    throw new Short();
  }
}
