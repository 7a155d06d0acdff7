/**
 * The known states of each written key, in a temporary file. Memory holds only the offset of each key's last record:
 *
 *     offset of the key's previous record f64, or -1 | position f64 | is a write u8
 *     unless the key is absent: create revision, mod revision, version, lease i64 | key length u32 | key | value
 */
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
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
const keyOffset = headerBytes + 36;
const keysMax = 2_000_000;

export class VersionLog {
  /** By key, with one character for each byte. */
  readonly heads = new Map<string, number>();
  readonly #file: RecordFile;
  readonly #header = Buffer.alloc(keyOffset);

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
    if (kv === undefined) return void this.heads.set(key, this.#file.append(this.#header.subarray(0, headerBytes)));
    for (const [at, number] of [kv.createRevision, kv.modRevision, kv.version, kv.lease].entries())
      this.#header.writeBigInt64LE(number, headerBytes + 8 * at);
    this.#header.writeUInt32LE(kv.key.length, keyOffset - 4);
    this.heads.set(key, this.#file.append(this.#header, kv.key, kv.value));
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
      const kv = record.length === headerBytes ? undefined : keyValueIn(record);
      yield { position, isWrite: record[16] === 1, kv };
    }
  }

  close(): void {
    this.#file.close();
  }
}

function keyValueIn(record: Buffer): KeyValue {
  const [createRevision, modRevision, version, lease] = [0, 8, 16, 24].map((at) =>
    record.readBigInt64LE(headerBytes + at),
  );
  const valueOffset = keyOffset + record.readUInt32LE(keyOffset - 4);
  const [key, value] = [record.subarray(keyOffset, valueOffset), record.subarray(valueOffset)];
  return { key, createRevision, modRevision, version, value, lease };
}
