/**
 * Encodes the newest revisions of keys as response pairs, from the index alone:
 *
 *     tag length | 0a length key | 10 create revision | 18 mod revision | 20 version
 *
 * Long lists do this for every key. It is therefore one loop over functions small enough to be inlined, which halves
 * the time.
 */
import { sizeOfVarint, writeVarint } from "../../wire/hot/wire-writer.ts";
import { createTag, keyTag, modTag, versionTag } from "../stored-pair.ts";
import { type Columns, leasedBit } from "./columns.ts";
import type { KeySlabs } from "./key-slabs.ts";
import type { RevisionList } from "./revision-list.ts";

/** Maximum size of a field without its key: five tags, two lengths and three numbers. */
const overheadBytesMax = 48;

/** The output buffer, as bytes and as a DataView. */
export class PairMemory {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Offset after the last field. */
  end = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }
}

export class NewestPairs {
  readonly #columns: Columns;
  readonly #slabs: KeySlabs;

  constructor(columns: Columns, slabs: KeySlabs) {
    this.#columns = columns;
    this.#slabs = slabs;
  }

  /**
   * Appends the pairs `list[from, to)` to `memory`, as long as the index has all their fields.
   *
   * @returns the index of the first pair that is not written: it is not its key's newest revision, it has a lease, or
   *   it may not fit. A corrupt row may have no create revision.
   */
  write(
    tag: number,
    list: Pick<RevisionList, "main" | "sub" | "slot">,
    from: number,
    to: number,
    memory: PairMemory,
  ): number {
    const columns = this.#columns;
    const slabs = this.#slabs;
    const { bytes, view } = memory;
    const { main: mains, sub: subs, slot: slots } = list;
    let end = memory.end;
    let index = from;
    for (; index < to; index++) {
      const slot = slots[index];
      const main = mains[index];
      const page = columns.page(slot);
      const at = columns.at(slot);
      if (page.main[at] !== main || page.words[2 * at] !== subs[index]) break;
      if ((page.words[2 * at + 1] & leasedBit) !== 0) break;
      const create = columns.create(slot);
      const address = page.address[at];
      const length = slabs.length(address);
      if (create === 0 || end + length + overheadBytesMax > bytes.length) break;
      const start = end + 2;
      bytes[end] = tag;
      bytes[start] = keyTag;
      end = writeSmall(bytes, start + 1, length);
      end = slabs.copy(address, length, view, end);
      bytes[end] = createTag;
      end = writeRevision(bytes, end + 1, create);
      bytes[end] = modTag;
      end = writeRevision(bytes, end + 1, main);
      bytes[end] = versionTag;
      end = writeSmall(bytes, end + 1, columns.version(slot));
      if (end - start < 0x80) bytes[start - 1] = end - start;
      else end = writeLongLength(bytes, start, end);
    }
    memory.end = end;
    return index;
  }
}

/** Shifts the pair to make space for a length that needs more than the one reserved byte. @returns its new end. */
function writeLongLength(bytes: Uint8Array, start: number, end: number): number {
  const size = end - start;
  const moved = sizeOfVarint(size) - 1;
  bytes.copyWithin(start + moved, start, end);
  writeVarint(bytes, start - 1, size);
  return end + moved;
}

/** Like {@link writeVarint}, for values that are nearly always below 128. */
function writeSmall(bytes: Uint8Array, offset: number, value: number): number {
  if (value >= 0x80) return writeVarint(bytes, offset, value);
  bytes[offset] = value;
  return offset + 1;
}

/** Like {@link writeVarint}, for values that nearly always take three or four bytes. */
function writeRevision(bytes: Uint8Array, offset: number, value: number): number {
  if (value < 0x4000 || value >= 0x1000_0000) return writeVarint(bytes, offset, value);
  const word = value | 0;
  bytes[offset] = word | 0x80;
  bytes[offset + 1] = (word >>> 7) | 0x80;
  if (word < 0x20_0000) {
    bytes[offset + 2] = word >>> 14;
    return offset + 3;
  }
  bytes[offset + 2] = (word >>> 14) | 0x80;
  bytes[offset + 3] = word >>> 21;
  return offset + 4;
}
