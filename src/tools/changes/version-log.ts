/**
 * The known states of each written key, in a temporary file. Memory holds only the offset of each key's last record:
 *
 *     offset of the key's previous record f64, or -1 | position f64 | is a write u8 | KeyValue, empty if the key is absent
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { RecordFile } from "./record-file.ts";

export interface KeyState {
  /** Orders the states of a key. For a write it is the revision. */
  readonly position: number;
  /** False for a state that was only read: the one before the first write, and those on both sides of a gap. */
  readonly isWrite: boolean;
  /** Undefined if the key is absent. */
  readonly kv: KeyValue | undefined;
}

const headerBytes = 17;
const keysMax = 2_000_000;

export class VersionLog {
  /** By key, with one character for each byte. */
  readonly heads = new Map<string, number>();
  readonly #file: RecordFile;
  readonly #header = Buffer.alloc(headerBytes);

  constructor(createFile: TemporaryFiles) {
    this.#file = new RecordFile(createFile);
  }

  /** Takes states in any order. @throws {Error} if there are too many keys. */
  add(key: string, { position, isWrite, kv }: KeyState): void {
    const previous = this.heads.get(key);
    if (previous === undefined && this.heads.size >= keysMax)
      throw new Error(`more than ${keysMax} keys were written; select fewer keys or a shorter time`);
    this.#header.writeDoubleLE(previous ?? -1, 0);
    this.#header.writeDoubleLE(position, 8);
    this.#header[16] = Number(isWrite);
    this.heads.set(key, this.#file.append(this.#header, kv === undefined ? emptyBytes : KeyValue.encode(kv).finish()));
  }

  /** Oldest first. @param head - a value of {@link heads}. */
  *states(head: number): Generator<KeyState> {
    const records: { readonly offset: number; readonly position: number }[] = [];
    for (let offset = head; offset >= 0;) {
      const header = this.#file.read(offset, headerBytes);
      records.push({ offset, position: header.readDoubleLE(8) });
      offset = header.readDoubleLE(0);
    }
    for (const { offset, position } of records.reverse().sort((a, b) => a.position - b.position)) {
      const record = this.#file.read(offset);
      const kv = record.length === headerBytes ? undefined : KeyValue.decode(record.subarray(headerBytes));
      yield { position, isWrite: record[16] === 1, kv };
    }
  }

  close(): void {
    this.#file.close();
  }
}
