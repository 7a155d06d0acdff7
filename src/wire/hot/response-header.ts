/** Encodes ResponseHeader and caches the result, because most responses in a batch have the same revision and term. */
import {
  sizeOfBigField,
  sizeOfLength,
  sizeOfNumberField,
  writeBigField,
  writeNumberField,
  writeVarint,
} from "./wire-writer.ts";

export class HeaderEncoder {
  /** The encoded cluster ID and member ID fields. */
  readonly #ids: Uint8Array;
  #revision = -1;
  #raftTerm = -1;
  #encoded: Uint8Array = new Uint8Array(0);

  constructor({ clusterId, memberId }: { readonly clusterId: bigint; readonly memberId: bigint }) {
    this.#ids = new Uint8Array(sizeOfBigField(clusterId) + sizeOfBigField(memberId));
    writeBigField(this.#ids, writeBigField(this.#ids, 0, 0x08, clusterId), 0x10, memberId);
  }

  /** The complete header field (field 1 of every response). Valid until the next call, which may overwrite it. */
  encode(revision: number, raftTerm: number): Uint8Array {
    if (revision === this.#revision && raftTerm === this.#raftTerm) return this.#encoded;
    const ids = this.#ids;
    const size = ids.length + sizeOfNumberField(revision) + sizeOfNumberField(raftTerm);
    const length = sizeOfLength(size);
    if (this.#encoded.length !== length) this.#encoded = new Uint8Array(length);
    const target = this.#encoded;
    target[0] = 0x0a;
    let at = writeVarint(target, 1, size);
    // For so few bytes, a loop is faster than the native `set`.
    for (let index = 0; index < ids.length; index++) target[at++] = ids[index];
    at = writeNumberField(target, at, 0x18, revision);
    writeNumberField(target, at, 0x20, raftTerm);
    this.#revision = revision;
    this.#raftTerm = raftTerm;
    return target;
  }
}
