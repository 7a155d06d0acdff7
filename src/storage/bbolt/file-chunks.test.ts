import { expect, test } from "vitest";
import { visitChunks } from "./file-chunks.ts";

const text = Buffer.from("abcdefghijklmnopq");

/** @param waits - the runner waits for this many steps, and resumes the later steps early. */
async function chunksOf(waits: number, failsAt?: number) {
  const found = { chunks: [] as string[], blockingReads: 0 };
  const file = {
    read: (target: Uint8Array, position: number) =>
      position === failsAt ? Promise.reject(new Error("EIO")) : Promise.resolve(text.copy(target, 0, position)),
    readSync(target: Uint8Array, position: number) {
      found.blockingReads++;
      return text.copy(target, 0, position);
    },
  };
  for (const wait of visitChunks(file, 18, 4, (bytes) => found.chunks.push(Buffer.from(bytes).toString()))) {
    if (found.chunks.length < waits) await new Promise<void>((resolve) => wait?.begin(resolve));
  }
  return found;
}

test.each([
  [0, 5],
  [1, 2],
  [5, 0],
])("with %i waits, %i reads block", async (waits, blockingReads) => {
  expect(await chunksOf(waits)).toEqual({ chunks: ["abcd", "efgh", "ijkl", "mnop", "q"], blockingReads });
});

test("reports the error of a chunk that was read ahead", async () => {
  await expect(chunksOf(5, 8)).rejects.toThrow("EIO");
});
