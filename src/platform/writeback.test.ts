import { expect, test, vi } from "vitest";
import { Writeback } from "./writeback.ts";

test("runs one fsync at a time, and never forgets a failure", async () => {
  const file = { datasync: vi.fn<() => Promise<void>>(() => Promise.resolve()) };
  const writeback = new Writeback();
  for (let count = 0; count < 100; count++) writeback.wrote(file, 1 << 20);
  await writeback.finish();
  expect(file.datasync).toHaveBeenCalledTimes(1);
  file.datasync.mockRejectedValueOnce(new Error("EIO"));
  for (let count = 0; count < 2; count++) {
    writeback.wrote(file, 100 << 20);
    await expect(writeback.finish()).rejects.toThrow("EIO");
  }
});
