/**
 * Lossless conversion of user and role names to strings. etcd up to 3.6 accepts and stores any bytes in a protobuf
 * string, so replacing invalid UTF-8 would make the stored rows differ from upstream's. In a name that is not valid
 * UTF-8, each byte from 0x80 up becomes the unpaired surrogate U+DC00 + byte, which no valid name contains.
 */
import { isUtf8 } from "node:buffer";
import { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import { asBuffer, copyBytes, emptyBytes, equalBytes } from "../base/bytes.ts";

const escapeBase = 0xdc00;
const escapedName = /^\p{ASCII}*[\udc80-\udcff][\p{ASCII}\udc80-\udcff]*$/u;

export interface GeneratedCodec<T> {
  encode(message: T, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader | Uint8Array): T;
}

export function decodeName(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return asBuffer(bytes).toString();
  const units = Buffer.alloc(2 * bytes.length);
  for (const [at, byte] of bytes.entries()) units.writeUInt16LE(byte < 0x80 ? byte : escapeBase + byte, 2 * at);
  return units.toString("utf16le");
}

/** The result is owned. */
export function encodeName(name: string): Buffer<ArrayBuffer> {
  if (!escapedName.test(name)) return Buffer.from(name);
  // Latin-1 keeps the low byte of each code unit. An escaped form of a valid name must not become an alias for it.
  const bytes = Buffer.from(name, "latin1");
  return isUtf8(bytes) ? Buffer.from(name) : bytes;
}

/** Converts names, and caches the last one in each direction. */
export class NameCache {
  #encoded = { name: "", bytes: emptyBytes };
  #decoded = { name: "", bytes: emptyBytes };

  /** The result must not be modified. */
  encode(name: string): Uint8Array {
    if (name !== this.#encoded.name) this.#encoded = { name, bytes: copyBytes(encodeName(name)) };
    return this.#encoded.bytes;
  }

  decode(bytes: Uint8Array): string {
    if (!equalBytes(bytes, this.#decoded.bytes)) this.#decoded = { name: decodeName(bytes), bytes: copyBytes(bytes) };
    return this.#decoded.name;
  }
}

/** @param decode - decodes the message's string fields. */
export function decodeWithNames<T>(codec: GeneratedCodec<T>, bytes: Uint8Array, decode = decodeName): T {
  return codec.decode(new BinaryReader(bytes, decode));
}

export function encodeWithNames<T>(codec: GeneratedCodec<T>, message: T): Uint8Array {
  return codec.encode(message, new BinaryWriter(encodeName)).finish();
}
