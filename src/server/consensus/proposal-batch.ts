/**
 * Consecutive forwarded proposals whose data can wait in a temporary file; see held-proposals.ts. The file is unlinked and never
 * fsynced: the proposals are not in the Raft log yet, so a crash may lose them.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import { createTemporary } from "../../peer/snapshot-file.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { payloadSize } from "../../raft/entries.ts";
import type { Message } from "../../wire/raft/types.ts";

export interface ProposalBatchParts {
  readonly platform: Platform;
  readonly directory: string;
  /** Called when a read has ended, successfully or not. */
  readonly onLoaded: () => void;
  readonly onError: (error: unknown) => void;
}

interface Spilled {
  readonly file: DiskFile;
  /** The data size of each entry. */
  readonly sizes: readonly number[];
  readonly crc: number;
}

export class ProposalBatch {
  readonly messages: Message[] = [];
  /** The data size of {@link messages}, in memory or on disk. */
  bytes = 0;
  readonly #parts: ProposalBatchParts;
  #spilled: Spilled | undefined;
  /** The data is needed soon, or never, so a write in progress has no effect. */
  #isRecalled = false;

  constructor(parts: ProposalBatchParts) {
    this.#parts = parts;
  }

  /** While false, the entries of {@link messages} lack their data. */
  get isInMemory(): boolean {
    return this.#spilled === undefined;
  }

  push(message: Message): void {
    this.messages.push(message);
    this.bytes += payloadSize(message.entries);
  }

  /** Moves the data to disk. Call at most once, after the last {@link push}. After an error the data stays in memory. */
  spill(): void {
    this.#write().catch(this.#parts.onError);
  }

  /** Moves the data back to memory. After an error the batch is empty. Idempotent. */
  load(): void {
    const spilled = this.#recall();
    if (spilled !== undefined) this.#read(spilled).catch(this.#parts.onError);
  }

  discard(): void {
    this.#recall()?.file.closeAsync().catch(this.#parts.onError);
  }

  /** @returns the file to the first caller, which must close it. */
  #recall(): Spilled | undefined {
    if (this.#isRecalled) return undefined;
    this.#isRecalled = true;
    return this.#spilled;
  }

  async #write(): Promise<void> {
    const { platform, directory } = this.#parts;
    const entries = this.messages.flatMap((message) => message.entries);
    const sources = entries.map(({ data }) => data);
    const file = await createTemporary(platform, directory);
    try {
      await platform.disk.removeAsync(file.path);
      await file.writeMany(sources, 0);
      if (this.#isRecalled) return;
      const crc = sources.reduce((before, data) => updateCrc32c(before, data), 0);
      this.#spilled = { file, sizes: sources.map(({ length }) => length), crc };
      for (const entry of entries) entry.data = emptyBytes;
    } finally {
      if (this.#spilled === undefined) await file.closeAsync();
    }
  }

  async #read({ file, sizes, crc }: Spilled): Promise<void> {
    try {
      const bytes = new Uint8Array(this.bytes);
      await file.read(bytes, 0);
      // Corrupt data would be replicated to every member.
      if (updateCrc32c(0, bytes) !== crc) throw new DiskError("EIO", file.path, `${file.path}: checksum mismatch`);
      let offset = 0;
      for (const [position, entry] of this.messages.flatMap(({ entries }) => entries).entries()) {
        entry.data = bytes.subarray(offset, offset + sizes[position]);
        offset += sizes[position];
      }
    } catch (error) {
      this.messages.length = 0;
      this.bytes = 0;
      throw error;
    } finally {
      this.#spilled = undefined;
      this.#parts.onLoaded();
      await file.closeAsync();
    }
  }
}
