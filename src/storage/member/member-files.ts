/**
 * Reads and writes the markers and records of file-kinds.ts. Every change is durable when it completes. The synchronous methods
 * are for startup, and for decisions after which no request may be handled before they are recorded.
 */
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import type { Disk } from "../../platform/disk.ts";
import type { MarkerKind, RecordKind } from "./file-kinds.ts";

export class MemberFiles {
  readonly #disk: Disk;
  readonly #memberDir: string;

  constructor(disk: Disk, memberDir: string) {
    this.#disk = disk;
    this.#memberDir = memberDir;
  }

  /** The values of all markers of this kind. Empty if the directory is missing. */
  list<T>(kind: MarkerKind<T>): T[] {
    return this.#matches(kind).map((match) => kind.parse(match.slice(1)));
  }

  has<T>(kind: MarkerKind<T>): boolean {
    return this.#matches(kind).length > 0;
  }

  /** Makes `value` the only marker of its kind. A crash leaves the old marker or the new one. */
  set<T>(kind: MarkerKind<T>, value: T): void {
    const path = this.pathOf(kind, value);
    const existing = this.#paths(kind);
    const replaced = existing.includes(path) ? path : existing.at(0);
    if (replaced === undefined) this.#disk.open(path, "create", 0o600).close();
    else if (replaced !== path) this.#disk.rename(replaced, path);
    this.#disk.syncDirectorySync(this.#memberDir);
    this.#removeAll(existing.filter((other) => other !== replaced));
  }

  clear<T>(kind: MarkerKind<T>): void {
    this.#removeAll(this.#paths(kind));
  }

  async add<T>(kind: MarkerKind<T>, value: T): Promise<void> {
    const file = await this.#disk.openAsync(this.pathOf(kind, value), "create", 0o600);
    await file.closeAsync();
    await this.#disk.syncDirectory(this.#memberDir);
  }

  /** Does nothing if the marker is missing. */
  async remove<T>(kind: MarkerKind<T>, value: T): Promise<void> {
    const path = this.pathOf(kind, value);
    if ((await this.#disk.statAsync(path)) === undefined) return;
    await this.#disk.removeAsync(path);
    await this.#disk.syncDirectory(this.#memberDir);
  }

  pathOf<T>(kind: MarkerKind<T>, value: T): string {
    const name = kind.format(value);
    assert(kind.pattern.test(name), "a marker's name can be parsed again");
    return join(this.#memberDir, name);
  }

  hasRecord({ name }: RecordKind): boolean {
    return this.#disk.exists(join(this.#memberDir, name));
  }

  /** Undefined if the file is missing, is not JSON, or `parse` throws a SyntaxError. */
  read<T>(kind: RecordKind, parse: (json: unknown) => T): T | undefined {
    if (!this.hasRecord(kind)) return undefined;
    const file = this.#disk.open(join(this.#memberDir, kind.name), "read");
    try {
      const bytes = Buffer.alloc(Math.min(file.size(), kind.bytesMax));
      return decode(bytes.subarray(0, file.readSync(bytes, 0)), parse);
    } finally {
      file.close();
    }
  }

  /** As {@link read}, for a member that serves. */
  async readAsync<T>(kind: RecordKind, parse: (json: unknown) => T): Promise<T | undefined> {
    const path = join(this.#memberDir, kind.name);
    const status = await this.#disk.statAsync(path);
    if (status === undefined) return undefined;
    const file = await this.#disk.openAsync(path, "read");
    try {
      const bytes = Buffer.alloc(Math.min(status.size, kind.bytesMax));
      return decode(bytes.subarray(0, await file.read(bytes, 0)), parse);
    } finally {
      await file.closeAsync();
    }
  }

  /** Replaces the record atomically. */
  write({ name }: RecordKind, record: object): void {
    const path = join(this.#memberDir, name);
    const file = this.#disk.open(`${path}.tmp`, "create", 0o600);
    try {
      file.truncate(0);
      file.writeSync(Buffer.from(`${JSON.stringify(record)}\n`), 0);
      file.syncSync();
    } finally {
      file.close();
    }
    this.#disk.rename(`${path}.tmp`, path);
    this.#disk.syncDirectorySync(this.#memberDir);
  }

  #matches<T>({ pattern }: MarkerKind<T>): RegExpExecArray[] {
    const names = this.#disk.exists(this.#memberDir) ? this.#disk.list(this.#memberDir) : [];
    return names.map((name) => pattern.exec(name)).filter((match) => match !== null);
  }

  #paths<T>(kind: MarkerKind<T>): string[] {
    return this.#matches(kind).map(([name]) => join(this.#memberDir, name));
  }

  #removeAll(paths: readonly string[]): void {
    for (const path of paths) this.#disk.remove(path);
    if (paths.length > 0) this.#disk.syncDirectorySync(this.#memberDir);
  }
}

function decode<T>(bytes: Buffer, parse: (json: unknown) => T): T | undefined {
  try {
    return parse(JSON.parse(bytes.toString()));
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
