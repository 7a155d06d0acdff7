/** Moves bytes, JSON documents and files to and from an object store. */
import type { Disk } from "../../platform/disk.ts";
import { MissingObjectError, type ObjectBody, type ObjectStore } from "./object-store.ts";

const documentBytesMax = 1 << 20;
const chunkBytes = 128 << 10;

export function bytesBody(bytes: Uint8Array): ObjectBody {
  return {
    size: bytes.length,
    read: (position, length) => Promise.resolve(bytes.subarray(position, position + length)),
  };
}

/** @throws {Error} when the object is missing or larger than `bytesMax`. */
export async function getBytes(
  store: ObjectStore,
  key: string,
  bytesMax: number,
  signal?: AbortSignal,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of store.get(key, signal)) {
    size += chunk.length;
    if (size > bytesMax) throw new Error(`${store.url}/${key} is larger than the limit of ${bytesMax} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

export function putJson(store: ObjectStore, key: string, value: unknown, signal?: AbortSignal): Promise<void> {
  return store.put(key, bytesBody(Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`)), signal);
}

/** @returns undefined if the object is missing, and null if it is not JSON. */
export async function getJson(store: ObjectStore, key: string, signal?: AbortSignal): Promise<unknown> {
  try {
    return JSON.parse((await getBytes(store, key, documentBytesMax, signal)).toString("utf8"));
  } catch (error) {
    if (error instanceof MissingObjectError) return undefined;
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

export interface SourceFile {
  readonly disk: Disk;
  readonly path: string;
  /** Delays the upload of the bytes at `position`. */
  readonly beforeRead?: (position: number) => Promise<void>;
}

export async function putFile(
  store: ObjectStore,
  key: string,
  { disk, path, beforeRead }: SourceFile,
  signal?: AbortSignal,
): Promise<void> {
  const file = await disk.openAsync(path, "read");
  try {
    const read = async (position: number, length: number): Promise<Uint8Array> => {
      await beforeRead?.(position);
      const bytes = Buffer.allocUnsafeSlow(length);
      if ((await file.read(bytes, position)) < length) throw new Error(`${path} was truncated during its upload`);
      return bytes;
    };
    await store.put(key, { size: file.size(), read }, signal);
  } finally {
    await file.closeAsync();
  }
}

export async function* readChunks({ disk, path }: SourceFile): AsyncGenerator<Uint8Array> {
  const file = await disk.openAsync(path, "read");
  try {
    for (let position = 0; position < file.size(); position += chunkBytes) {
      const chunk = new Uint8Array(Math.min(chunkBytes, file.size() - position));
      yield chunk.subarray(0, await file.read(chunk, position));
    }
  } finally {
    await file.closeAsync();
  }
}

/** Writes `chunks` to the new file `path`, readable only by its owner and not fsynced. @returns its size. */
export async function writeChunks(disk: Disk, path: string, chunks: AsyncIterable<Uint8Array>): Promise<number> {
  const file = await disk.openAsync(path, "createNew", 0o600);
  try {
    let size = 0;
    for await (const chunk of chunks) {
      await file.write(chunk, size);
      size += chunk.length;
    }
    return size;
  } finally {
    await file.closeAsync();
  }
}
