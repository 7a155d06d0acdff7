/**
 * An in-memory disk that records every change to a file, so that a test can reconstruct the state after a crash at any
 * moment: everything that was fsynced, plus any subset of the other 512-byte sectors.
 */
import {
  type Disk,
  DiskError,
  type DiskFile,
  type DurableWrite,
  type FileStatus,
  type OpenMode,
  type WriteTimes,
} from "../../src/platform/disk.ts";
import { writeThenSync } from "../../src/platform/write-then-sync.ts";

type Change =
  | { readonly kind: "write"; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly size: number }
  | { readonly kind: "sync" };

const sectorSize = 512;

export class RecordedDisk implements Disk {
  readonly #files = new Map<string, RecordedFile>();

  /** Adds a file with these contents. */
  add(path: string, contents: Uint8Array): void {
    const file = new RecordedFile(path);
    file.contents = contents;
    this.#files.set(path, file);
  }

  file(path: string): RecordedFile {
    const file = this.#files.get(path);
    if (file === undefined) throw new DiskError("ENOENT", path, "no such file");
    return file;
  }

  open(path: string, mode: OpenMode): DiskFile {
    if (!this.#files.has(path) && (mode === "create" || mode === "createNew")) {
      this.#files.set(path, new RecordedFile(path));
    }
    return this.file(path);
  }

  exists(path: string): boolean {
    return this.#files.has(path);
  }

  realPath(path: string): string {
    return path;
  }

  stat(path: string): FileStatus {
    return {
      size: this.file(path).size(),
      isDirectory: false,
      permissions: 0o600,
      modifiedMs: 0,
      device: 0,
      inode: 0,
      links: 1,
    };
  }

  volume(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  tryLockDirectory(): Promise<{ release(): void }> {
    return Promise.resolve({ release: () => undefined });
  }

  hasRecordLock(): Promise<boolean> {
    return Promise.resolve(false);
  }

  inheritOwner(): () => void {
    return () => undefined;
  }

  list(): string[] {
    return [...this.#files.keys()].sort();
  }

  makeDirectory(): void {
    // This disk has no directories.
  }

  rename(from: string, to: string): void {
    this.#files.set(to, this.file(from));
    this.#files.delete(from);
  }

  async copy(from: string, to: string): Promise<void> {
    this.add(to, new Uint8Array(this.file(from).contents));
  }

  link(from: string, to: string): void {
    this.#files.set(to, this.file(from));
  }

  remove(path: string): void {
    this.#files.delete(path);
  }

  openAsync(path: string, mode: OpenMode): Promise<DiskFile> {
    return Promise.resolve(this.open(path, mode));
  }

  statAsync(path: string): Promise<FileStatus | undefined> {
    return Promise.resolve(this.exists(path) ? this.stat(path) : undefined);
  }

  listAsync(): Promise<string[]> {
    return Promise.resolve(this.list());
  }

  makeDirectoryAsync(): Promise<void> {
    return Promise.resolve(this.makeDirectory());
  }

  renameAsync(from: string, to: string): Promise<void> {
    return Promise.resolve(this.rename(from, to));
  }

  removeEmptyDirectory(path: string): Promise<void> {
    return this.removeAsync(path);
  }

  removeAsync(path: string): Promise<void> {
    this.remove(path);
    return Promise.resolve();
  }

  syncDirectory(): Promise<void> {
    return Promise.resolve();
  }

  syncDirectorySync(): void {
    // Directory entries are durable immediately.
  }
}

export class RecordedFile implements DiskFile {
  readonly path: string;
  contents: Uint8Array = new Uint8Array(0);
  readonly changes: Change[] = [];

  constructor(path: string) {
    this.path = path;
  }

  /**
   * The contents after a crash that follows `count` changes. For each sector and truncation not covered by an fsync,
   * `keep` decides whether it reached the disk.
   */
  afterCrash(count: number, keep: () => boolean): Uint8Array {
    const survivor = new RecordedFile(this.path);
    const synced = this.changes.slice(0, count).findLastIndex(({ kind }) => kind === "sync");
    for (const [index, change] of this.changes.slice(0, count).entries()) {
      const certain = index < synced;
      if (change.kind === "truncate" && (certain || keep())) survivor.#resize(change.size);
      if (change.kind !== "write") continue;
      for (let at = 0; at < change.bytes.length; at += sectorSize) {
        if (certain || keep()) survivor.#apply(change.bytes.subarray(at, at + sectorSize), change.position + at);
      }
    }
    return survivor.contents;
  }

  size(): number {
    return this.contents.length;
  }

  readSync(target: Uint8Array, position: number): number {
    const part = this.contents.subarray(position, position + target.length);
    target.set(part);
    return part.length;
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return Promise.resolve(this.readSync(target, position));
  }

  write(source: Uint8Array, position: number): Promise<void> {
    this.writeSync(source, position);
    return Promise.resolve();
  }

  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    this.writeSync(Buffer.concat(sources), position);
    return Promise.resolve();
  }

  writeSync(source: Uint8Array, position: number): void {
    this.changes.push({ kind: "write", position, bytes: new Uint8Array(source) });
    this.#apply(source, position);
  }

  datasync(): Promise<void> {
    return this.sync();
  }

  datasyncSync(): void {
    this.syncSync();
  }

  writeDurably(write: DurableWrite): Promise<WriteTimes> {
    return writeThenSync(this, write, () => 0);
  }

  sync(): Promise<void> {
    this.syncSync();
    return Promise.resolve();
  }

  syncSync(): void {
    this.changes.push({ kind: "sync" });
  }

  truncate(size: number): void {
    this.changes.push({ kind: "truncate", size });
    this.#resize(size);
  }

  truncateAsync(size: number): Promise<void> {
    this.truncate(size);
    return Promise.resolve();
  }

  preallocate(size: number): Promise<void> {
    if (size > this.contents.length) this.truncate(size);
    return Promise.resolve();
  }

  tryLock(): Promise<boolean> {
    return Promise.resolve(true);
  }

  linkStatus(): Promise<"only"> {
    return Promise.resolve("only");
  }

  statAsync(): never {
    throw new Error("not recorded");
  }

  takeOver(): never {
    throw new Error("not recorded");
  }

  copyOwnerAndMode(): Promise<void> {
    return Promise.resolve();
  }

  closeAsync(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    // Contents stay for the next open.
  }

  #apply(bytes: Uint8Array, position: number): void {
    if (position + bytes.length > this.contents.length) this.#resize(position + bytes.length);
    this.contents.set(bytes, position);
  }

  #resize(size: number): void {
    const next = new Uint8Array(size);
    next.set(this.contents.subarray(0, size));
    this.contents = next;
  }
}
