/** An object store in a directory. An object is written under a temporary name, fsynced and renamed. */
import { dirname, join } from "node:path";
import { type Disk, DiskError, type DiskFile, type FileStatus } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { removeStaleTempFiles } from "../catalog.ts";
import {
  type ListOptions,
  MissingObjectError,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
  StoreError,
} from "./object-store.ts";

export type DirectoryHost = Pick<Platform, "disk" | "random" | "clock" | "log">;

/** Each chunk is a new buffer. Larger ones accumulate faster than a member near its memory limit collects them. */
const chunkBytes = 128 << 10;
/** Bounds how long an fsync of the WAL on the same device waits for this file. */
const unsyncedBytesMax = 8 << 20;
const renameAttemptsMax = 5;
/** What a network file system reports while its server is away, and exhausted resources of this process. */
const transientCodes =
  /^E(IO|STALE|TIMEDOUT|AGAIN|INTR|BUSY|NOTCONN|CONN[A-Z]+|HOST[A-Z]+|NET[A-Z]+|REMOTEIO|[MN]FILE|NOMEM)$/;

export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #host: DirectoryHost;
  readonly #disk: Disk;
  readonly #mustExist: boolean;
  /** The directory of the last write. Its name and those of its parents are durable. */
  #durableFolder = "";

  /** @param mustExist - a missing directory is an unavailable store, such as an unmounted one, and not an empty one. */
  constructor(host: DirectoryHost, directory: string, mustExist = false) {
    this.url = directory.replace(/(?<=.)\/+$/, "");
    this.#host = host;
    this.#disk = host.disk;
    this.#mustExist = mustExist;
  }

  async put(key: string, body: ObjectBody, signal?: AbortSignal): Promise<void> {
    const part = join(this.url, `.saving-${Buffer.from(this.#host.random.bytes(8)).toString("hex")}.part`);
    try {
      if ((await this.#disk.statAsync(this.url)) === undefined) await this.#makeRoot();
      if (body.size > unsyncedBytesMax) await removeStaleTempFiles(this.#host, this.url, this.#host.clock.now());
      await this.#write(part, body, signal);
      await this.#rename(part, key);
      await this.#disk.syncDirectory(dirname(join(this.url, key)));
    } catch (error) {
      await tryRemoveAsync(this.#disk, part);
      throw this.#failure("write", key, error);
    }
  }

  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    return this.getFrom(key, 0, signal);
  }

  async *getFrom(key: string, start: number, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    let file: DiskFile | undefined;
    try {
      file = await this.#disk.openAsync(join(this.url, key), "read").catch((error) => this.#unlessMissing(error));
      if (file === undefined) throw new MissingObjectError(this.url, key);
      const size = file.size();
      for (let position = start; position < size; position += chunkBytes) {
        signal?.throwIfAborted();
        const chunk = new Uint8Array(Math.min(chunkBytes, size - position));
        yield chunk.subarray(0, await file.read(chunk, position));
      }
    } catch (error) {
      throw this.#failure("read", key, error);
    } finally {
      await file?.closeAsync();
    }
  }

  async *list(folder: string, { after = "", namePrefix, signal }: ListOptions = {}): AsyncIterable<ObjectInfo> {
    for (const name of await this.#names(folder)) {
      const key = folder + name;
      if (!name.startsWith(namePrefix ?? "")) continue;
      if (key <= after && !after.startsWith(`${key}/`)) continue;
      signal?.throwIfAborted();
      const status = await this.#status(key);
      if (status === undefined) continue;
      if (!status.isDirectory) yield { key, size: status.size };
      else if (namePrefix === undefined) yield* this.list(`${key}/`, { after, signal });
    }
  }

  async children(folder: string): Promise<string[]> {
    const children: string[] = [];
    for (const name of await this.#names(folder)) {
      const status = await this.#status(folder + name);
      if (status !== undefined) children.push(status.isDirectory ? `${name}/` : name);
    }
    return children;
  }

  async remove(key: string): Promise<void> {
    try {
      await this.#disk.removeAsync(join(this.url, key)).catch((error) => this.#unlessMissing(error));
      for (let folder = dirname(key); folder !== "."; folder = dirname(folder))
        await this.#disk.removeEmptyDirectory(join(this.url, folder)).catch((error) => this.#unlessMissing(error));
    } catch (error) {
      // POSIX allows both codes for a directory that is not empty.
      if (!hasCode(error, "ENOTEMPTY") && !hasCode(error, "EEXIST")) throw this.#failure("delete", key, error);
    }
  }

  async removeAll(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    for (const key of keys) {
      signal?.throwIfAborted();
      await this.remove(key);
    }
  }

  close(): void {
    this.#durableFolder = "";
  }

  async #names(folder: string): Promise<string[]> {
    try {
      return (await this.#disk.listAsync(join(this.url, folder)).catch((error) => this.#unlessMissing(error))) ?? [];
    } catch (error) {
      throw this.#failure("list", folder, error);
    }
  }

  async #status(key: string): Promise<FileStatus | undefined> {
    try {
      const status = await this.#disk.statAsync(join(this.url, key));
      if (status === undefined) await this.#checkRoot();
      return status;
    } catch (error) {
      throw this.#failure("list", key, error);
    }
  }

  async #unlessMissing(error: unknown): Promise<undefined> {
    if (!hasCode(error, "ENOENT")) throw error;
    await this.#checkRoot();
    return undefined;
  }

  async #checkRoot(): Promise<void> {
    if (this.#mustExist && (await this.#disk.statAsync(this.url)) === undefined)
      throw new StoreError(`the directory ${this.url} has disappeared`, true);
  }

  #failure(action: string, key: string, error: unknown): unknown {
    if (!(error instanceof DiskError)) return error;
    return new StoreError(`cannot ${action} ${this.url}/${key}: ${error.message}`, transientCodes.test(error.code));
  }

  /** Another member's retention may remove the folder while it is empty. */
  async #rename(part: string, key: string): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#makeFolder(dirname(key));
        return await this.#disk.renameAsync(part, join(this.url, key));
      } catch (error) {
        if (!hasCode(error, "ENOENT") || attempt === renameAttemptsMax) throw error;
      }
    }
  }

  async #makeRoot(): Promise<void> {
    await this.#checkRoot();
    await this.#disk.makeDirectoryAsync(this.url);
    await this.#disk.syncDirectory(dirname(this.url));
  }

  async #makeFolder(folder: string): Promise<void> {
    const path = join(this.url, folder);
    const existed = (await this.#disk.statAsync(path)) !== undefined;
    if (existed && folder === this.#durableFolder) return;
    await this.#disk.makeDirectoryAsync(path);
    for (let at = folder; at !== "."; at = dirname(at)) await this.#disk.syncDirectory(join(this.url, dirname(at)));
    this.#durableFolder = folder;
  }

  async #write(path: string, body: ObjectBody, signal: AbortSignal | undefined): Promise<void> {
    const file = await this.#disk.openAsync(path, "createNew", 0o600);
    try {
      for (let position = 0; position < body.size; position += chunkBytes) {
        signal?.throwIfAborted();
        if (position > 0 && position % unsyncedBytesMax === 0) await file.datasync();
        await file.write(await body.read(position, Math.min(chunkBytes, body.size - position)), position);
      }
      await file.sync();
    } finally {
      await file.closeAsync();
    }
  }
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof DiskError && error.code === code;
}
