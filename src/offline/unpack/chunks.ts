/** Streams of bytes in bounded chunks. A consumer may keep each chunk. */
import { pipeline, type Transform } from "node:stream";
import type { DiskFile } from "../../platform/disk.ts";

export type Chunks = AsyncGenerator<Uint8Array, void>;

export const chunkBytes = 256 << 10;

/** Ends early if the file does. */
export async function* readRange(file: DiskFile, start: number, end: number): Chunks {
  for (let position = start; position < end;) {
    const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, end - position));
    const count = await file.read(chunk, position);
    if (count === 0) return;
    yield chunk.subarray(0, count);
    position += count;
  }
}

export async function* transformed(chunks: Chunks, transform: Transform): Chunks {
  // A failure of either side destroys `transform`, and so is thrown by its iterator.
  yield* pipeline(chunks, transform, () => undefined) as AsyncIterable<Uint8Array>;
}

/** Takes at least `bytes` from the stream, or all that it has. The stream stays open. */
export async function takeStart(chunks: Chunks, bytes: number): Promise<Buffer> {
  const taken: Uint8Array[] = [];
  for (let size = 0; size < bytes;) {
    const next = await chunks.next();
    if (next.done === true) break;
    taken.push(next.value);
    size += next.value.length;
  }
  return Buffer.concat(taken);
}
