import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { eventually } from "../../../test/support/eventually.ts";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import type { DiskFile } from "../disk.ts";
import { createNodePlatform, createStderrLogger } from "./index.ts";
import { readThread } from "./read-thread.ts";

const contents = Buffer.from(Uint32Array.from({ length: 1 << 18 }, (_, at) => at).buffer);

async function open(): Promise<DiskFile> {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, "file"), contents);
  const file = createNodePlatform({ log: createStderrLogger("fatal") }).disk.open(join(directory, "file"), "read");
  onTestFinished(() => {
    file.close();
    removeDirectory(directory);
  });
  readThread.start();
  await eventually("the thread is idle", () => readThread.state === "idle");
  return file;
}

test("concurrent reads of any size return their own bytes, and are short only at the end of the file", async () => {
  const file = await open();
  const batches = vi.spyOn(readThread, "read");
  onTestFinished(() => batches.mockRestore());
  const isCorrect = async (number: number): Promise<boolean> => {
    const position = (number * 104_729) % (contents.length + 20_000);
    const target = Buffer.alloc([1, 4_096, 30_000, 100_000][(number % 7) % 4]);
    const count = await file.read(target, position, number % 3 === 0 ? "needed" : "ahead");
    return target.subarray(0, count).equals(contents.subarray(position, position + target.length));
  };
  for (let round = 0; round < 4; round++) {
    expect(await Promise.all(Array.from({ length: 700 }, (_, at) => isCorrect(round * 700 + at)))).not.toContain(false);
  }
  expect(batches).toHaveBeenCalled();
});

test("reads that are queued when their file closes fail, and later reads of other files work", async () => {
  const [closed, other] = [await open(), await open()];
  const readMany = (file: DiskFile) =>
    Promise.allSettled(Array.from({ length: 20 }, (_, at) => file.read(new Uint8Array(8), at)));
  const failing = readMany(closed);
  closed.close();
  expect(await failing).toMatchObject(Array.from({ length: 20 }, () => ({ reason: { code: "EBADF" } })));
  expect(await readMany(other)).toMatchObject(Array.from({ length: 20 }, () => ({ value: 8 })));
});
