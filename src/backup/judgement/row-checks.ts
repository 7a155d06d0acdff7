/**
 * A row never changes under its revision, so two backups of one history agree in the rows that both have. Their row checks show
 * that without either backup. For each row of the `key` bucket, in order, they hold:
 *
 *     varint    the main revision, less that of the row before
 *     varint    twice the sub revision, plus 1 for a tombstone
 *     byte      the CRC-8 of the value, with the polynomial 0x07
 */
import { createHash } from "node:crypto";
import type { Steps } from "../../base/steps.ts";
import type { Platform } from "../../platform/platform.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Backend } from "../../storage/backend/backend.ts";
import type { RowPosition, RowVisitor } from "../../storage/backend/bucket.ts";
import { scanRows } from "../../storage/backend/scan-bucket.ts";
import { writeVarint } from "../../wire/hot/wire-writer.ts";
import type { BackupMetadata } from "../catalog.ts";
import { MissingObjectError } from "../store/object-store.ts";
import { writeChunks } from "../store/transfer.ts";

const chunkBytes = 64 << 10;
/** Two varints below 2^53, and the check. */
const rowBytesMax = 17;
const copyCacheBytes = 1 << 20;

const crc8Table = Uint8Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc << 1) ^ (crc & 0x80 ? 0x107 : 0);
  return crc;
});

function crc8(bytes: Uint8Array): number {
  let crc = 0;
  for (let at = 0; at < bytes.length; at++) crc = crc8Table[crc ^ bytes[at]];
  return crc;
}

/** Writes the checks of the snapshot `source` to the new file `target`, in slices. @returns their SHA-256. */
export async function writeRowChecks(
  { disk, clock, log }: Pick<Platform, "disk" | "clock" | "log">,
  { source, target }: { readonly source: string; readonly target: string },
  signal?: AbortSignal,
): Promise<string> {
  const copy = await Backend.open(disk, clock, log, source, { readOnly: true, pageCacheBytes: copyCacheBytes });
  const slicer = slicerOf(clock);
  const digest = createHash("sha256");
  let next: RowPosition | undefined = { main: 0, sub: 0 };
  let previousMain = 0;
  function* encodeChunk(): Steps<Uint8Array> {
    const chunk = new Uint8Array(chunkBytes);
    let length = 0;
    const hasRoom = (): boolean => length + rowBytesMax <= chunkBytes;
    const visit: RowVisitor = (main, sub, isTombstone, value) => {
      length = writeVarint(chunk, writeVarint(chunk, length, main - previousMain), 2 * sub + Number(isTombstone));
      chunk[length++] = crc8(value);
      previousMain = main;
      if (!slicer.meter.spendBytes(value.length) && hasRoom()) return true;
      next = { main, sub: sub + 1 };
      return false;
    };
    while (next !== undefined && hasRoom()) {
      signal?.throwIfAborted();
      const from = next;
      next = undefined;
      yield* scanRows(() => copy, { from, to: undefined, mode: "uncached" }, visit);
      yield;
    }
    return chunk.subarray(0, length);
  }
  async function* chunks(): AsyncGenerator<Uint8Array> {
    while (next !== undefined) {
      const chunk = await slicer.run("backup", encodeChunk());
      digest.update(chunk);
      yield chunk;
    }
  }
  await writeChunks(disk, target, chunks()).finally(() => copy.close());
  return digest.digest("hex");
}

export interface CheckedBackup {
  readonly record: Pick<BackupMetadata, "revision" | "compactRevision" | "rowChecks" | "witnessed">;
  readonly checks: AsyncIterable<Uint8Array>;
}

export interface RowComparison {
  /** Counts of rows. A row that one side lacks differs, unless a compaction explains that. */
  readonly equal: number;
  readonly different: number;
  /** The equal ones after the first that differs. */
  readonly equalLater: number;
  /** Of the first row that differs. */
  readonly revision: number | undefined;
  /** Whether both have a row of the revision that the caller asked for. */
  readonly sharesWanted: boolean;
}

/** @returns undefined if the checks of either side are missing or corrupt, which says nothing about the backups. */
export async function compareRows(a: CheckedBackup, b: CheckedBackup, wanted = 0): Promise<RowComparison | undefined> {
  const [left, right] = [new RowCursor(a), new RowCursor(b)];
  const found = {
    equal: 0,
    different: 0,
    equalLater: 0,
    revision: undefined as number | undefined,
    sharesWanted: false,
  };
  try {
    for (let order = 0; ;) {
      if (order <= 0) while (!left.advance()) await left.load();
      if (order >= 0) while (!right.advance()) await right.load();
      const main = Math.min(left.main, right.main);
      if (main === Infinity) return left.isIntact && right.isIntact ? found : undefined;
      order = left.main - right.main || (left.sub >>> 1) - (right.sub >>> 1);
      const lacking = order < 0 ? b.record : a.record;
      if (order !== 0 && (main <= lacking.compactRevision || main > lacking.revision)) continue;
      found.sharesWanted ||= order === 0 && main === wanted;
      if (order === 0 && left.sub === right.sub && left.check === right.check) {
        found.equal++;
        if (found.different > 0) found.equalLater++;
      } else [found.different, found.revision] = [found.different + 1, found.revision ?? main];
    }
  } catch (error) {
    if (error instanceof MissingObjectError) return undefined;
    throw error;
  } finally {
    await Promise.all([left.close(), right.close()]);
  }
}

class RowCursor {
  /** Infinity after the last row. */
  main = 0;
  /** With the tombstone bit. */
  sub = 0;
  check = 0;
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #expected: string | undefined;
  readonly #digest = createHash("sha256");
  #bytes: Uint8Array = new Uint8Array(0);
  #at = 0;
  #hasEnded = false;

  constructor({ record, checks }: CheckedBackup) {
    this.#chunks = checks[Symbol.asyncIterator]();
    this.#expected = record.rowChecks;
  }

  /** Valid once, after the last row. */
  get isIntact(): boolean {
    return this.#digest.digest("hex") === this.#expected;
  }

  /** @returns false if it needs {@link load} first. */
  advance(): boolean {
    const rest = this.#bytes.length - this.#at;
    if (rest < rowBytesMax && !this.#hasEnded) return false;
    this.main = rest <= 0 ? Infinity : this.main + this.#varint();
    this.sub = this.#varint();
    this.check = this.#bytes[this.#at++];
    return true;
  }

  async load(): Promise<void> {
    const next = await this.#chunks.next();
    if (next.done === true) return void (this.#hasEnded = true);
    this.#digest.update(next.value);
    this.#bytes = Buffer.concat([this.#bytes.subarray(this.#at), next.value]);
    this.#at = 0;
  }

  async close(): Promise<void> {
    await this.#chunks.return?.();
  }

  #varint(): number {
    let value = 0;
    for (let factor = 1; factor < 2 ** 53; factor *= 128) {
      const byte = this.#bytes[this.#at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) break;
    }
    return value;
  }
}
