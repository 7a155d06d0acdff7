/** An object store in a directory. An object is written under a temporary name, fsynced and renamed. */
import { dirname, join } from "node:path";
import { type Disk, DiskError } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { removeStaleTempFiles } from "../catalog.ts";
import {
  type ListOptions,
  MissingObjectError,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
} from "./object-store.ts";

export type DirectoryHost = Pick<Platform, "disk" | "random" | "clock" | "log">;

const chunkBytes = 1 << 20;
/** Bounds how long an fsync of the WAL on the same device waits for this file. */
const unsyncedBytesMax = 8 << 20;

export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #host: DirectoryHost;
  readonly #disk: Disk;
  /** The directory of the last write. Its name and those of its parents are durable. */
  #durableFolder = "";

  constructor(host: DirectoryHost, directory: string) {
    this.url = directory.replace(/(?<=.)\/+$/, "");
    this.#host = host;
    this.#disk = host.disk;
  }

  async put(key: string, body: ObjectBody, signal?: AbortSignal): Promise<void> {
    const path = join(this.url, key);
    await this.#makeFolder(dirname(key));
    if (body.size > unsyncedBytesMax) await removeStaleTempFiles(this.#host, this.url, this.#host.clock.now());
    const part = join(this.url, `.saving-${Buffer.from(this.#host.random.bytes(8)).toString("hex")}.part`);
    try {
      await this.#write(part, body, signal);
      await this.#disk.renameAsync(part, path);
    } catch (error) {
      await tryRemoveAsync(this.#disk, part);
      throw error;
    }
    await this.#disk.syncDirectory(dirname(path));
  }

  async *get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    const file = await this.#disk.openAsync(join(this.url, key), "read").catch((error: unknown) => {
      throw isMissing(error) ? new MissingObjectError(this.url, key) : error;
    });
    try {
      const size = file.size();
      for (let position = 0; position < size; position += chunkBytes) {
        signal?.throwIfAborted();
        const chunk = new Uint8Array(Math.min(chunkBytes, size - position));
        yield chunk.subarray(0, await file.read(chunk, position));
      }
    } finally {
      await file.closeAsync();
    }
  }

  async *list(folder: string, { after = "", signal }: ListOptions = {}): AsyncIterable<ObjectInfo> {
    for (const name of await this.#names(folder)) {
      const key = folder + name;
      if (key <= after && !after.startsWith(`${key}/`)) continue;
      signal?.throwIfAborted();
      const status = await this.#disk.statAsync(join(this.url, key));
      if (status?.isDirectory === true) yield* this.list(`${key}/`, { after, signal });
      else if (status !== undefined) yield { key, size: status.size };
    }
  }

  async children(folder: string): Promise<string[]> {
    const children: string[] = [];
    for (const name of await this.#names(folder)) {
      const status = await this.#disk.statAsync(join(this.url, folder, name));
      if (status !== undefined) children.push(status.isDirectory ? `${name}/` : name);
    }
    return children;
  }

  async remove(key: string): Promise<void> {
    await this.#disk.removeAsync(join(this.url, key)).catch(unlessMissing);
    for (let folder = dirname(key); folder !== "."; folder = dirname(folder)) {
      if ((await this.#names(folder)).length > 0) return;
      await this.#disk.removeAsync(join(this.url, folder), { recursive: true }).catch(unlessMissing);
    }
  }

  async removeAll(keys: readonly string[]): Promise<void> {
    for (const key of keys) await this.remove(key);
  }

  close(): void {
    this.#durableFolder = "";
  }

  async #names(folder: string): Promise<string[]> {
    return (await this.#disk.listAsync(join(this.url, folder)).catch(unlessMissing)) ?? [];
  }

  async #makeFolder(folder: string): Promise<void> {
    const path = join(this.url, folder);
    const existed = (await this.#disk.statAsync(path)) !== undefined;
    if (existed && folder === this.#durableFolder) return;
    const isRootNew = (await this.#disk.statAsync(this.url)) === undefined;
    await this.#disk.makeDirectoryAsync(path);
    for (let at = folder; at !== "."; at = dirname(at)) await this.#disk.syncDirectory(join(this.url, dirname(at)));
    if (isRootNew) await this.#disk.syncDirectory(dirname(this.url));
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

function isMissing(error: unknown): boolean {
  return error instanceof DiskError && error.code === "ENOENT";
}

function unlessMissing(error: unknown): undefined {
  if (!isMissing(error)) throw error;
  return undefined;
}
