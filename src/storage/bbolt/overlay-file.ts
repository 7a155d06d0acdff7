/** A database file whose changes stay in memory. The file below is only read, and is not closed. */
import type { BoltFile } from "./tx-host.ts";

export class OverlayFile implements BoltFile {
  readonly path: string;
  readonly #below: Pick<BoltFile, "read" | "readSync">;
  readonly #pageSize: number;
  /** By page ID. */
  readonly #pages = new Map<number, Uint8Array>();

  constructor(below: Pick<BoltFile, "path" | "read" | "readSync">, pageSize: number) {
    this.path = below.path;
    this.#below = below;
    this.#pageSize = pageSize;
  }

  readSync(target: Uint8Array, position: number): number {
    return this.#overlay(target, position, this.#below.readSync(target, position));
  }

  read: BoltFile["read"] = async (target, position, urgency) =>
    this.#overlay(target, position, await this.#below.read(target, position, urgency));

  /** @param sources - whole pages. */
  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    let id = position / this.#pageSize;
    for (const source of sources) {
      for (let at = 0; at < source.length; at += this.#pageSize)
        this.#pages.set(id++, new Uint8Array(source.subarray(at, at + this.#pageSize)));
    }
    return Promise.resolve();
  }

  readonly truncateAsync = done;
  readonly datasync = done;
  readonly sync = done;
  readonly closeAsync = done;

  close(): void {
    this.#pages.clear();
  }

  /** The file has no end: it continues with zeros. */
  #overlay(target: Uint8Array, position: number, count: number): number {
    const size = this.#pageSize;
    target.fill(0, count);
    for (let id = Math.floor(position / size); id * size < position + target.length; id++) {
      const offset = id * size - position;
      const page = this.#pages.get(id);
      if (page !== undefined)
        target.set(page.subarray(Math.max(0, -offset), target.length - offset), Math.max(0, offset));
    }
    return target.length;
  }
}

function done(): Promise<void> {
  return Promise.resolve();
}
