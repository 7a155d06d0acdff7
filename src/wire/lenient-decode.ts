/**
 * Runs a generated codec on a Raft entry or a database row, and skips unknown fields as a lenient {@link WireReader}
 * does.
 */
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { decodeName, type GeneratedCodec } from "./exact-names.ts";
import { WireReader } from "./hot/wire-reader.ts";

/** Strings are decoded as names. Only for messages without `uint32` fields. @throws {Error} if the bytes are malformed. */
export function decodeLeniently<T>(codec: GeneratedCodec<T>, bytes: Uint8Array): T {
  return codec.decode(new LenientReader(bytes));
}

class LenientReader extends BinaryReader {
  readonly #reader: WireReader;

  constructor(bytes: Uint8Array) {
    super(bytes, decodeName);
    this.#reader = WireReader.lenient(bytes);
  }

  /** A tag or a length. Truncating a tag to 32 bits would turn an unknown field into a known one. */
  override uint32 = (): number =>
    this.#read((reader) => {
      const start = reader.at;
      reader.varint();
      if (reader.high === 0) return reader.low;
      reader.at = start;
      return reader.tag();
    });

  override int32(): number {
    return this.#read((reader) => reader.int32());
  }

  override skip(wireType: number): Uint8Array {
    const start = this.pos;
    this.#read((reader) => reader.skip(wireType));
    return this.#reader.bytes.subarray(start, this.pos);
  }

  #read<T>(read: (reader: WireReader) => T): T {
    this.#reader.at = this.pos;
    const value = read(this.#reader);
    this.pos = this.#reader.at;
    return value;
  }
}
