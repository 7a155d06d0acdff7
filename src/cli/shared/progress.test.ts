import { expect, onTestFinished, test } from "vitest";
import { countFileBytes } from "../../platform/node/file-activity.ts";
import { Progress } from "./progress.ts";

function setUp() {
  const writes: string[] = [];
  const time = { nowMs: 0 };
  const progress = new Progress(
    (text) => writes.push(text),
    () => time.nowMs,
  );
  onTestFinished(() => progress.stop());
  return { progress, time, take: () => writes.splice(0) };
}

test("file I/O is shown after two seconds, without the event loop, and erased at the end", () => {
  const { progress, time, take } = setUp();
  progress.start("during I/O");
  countFileBytes(5e6);
  expect(take()).toEqual([]);
  time.nowMs = 3000;
  countFileBytes(5e6);
  countFileBytes(5e9);
  const writes = take();
  expect(writes).toEqual([expect.stringMatching(/^\rRunning for 3 s; [\d.]+ [MG]B read and written$/)]);
  progress.stop();
  time.nowMs = 9000;
  countFileBytes(1);
  expect(take()).toEqual([`\r${" ".repeat(writes[0].length - 1)}\r\x1b[A\n`]);
});

test("a bar fits in 80 columns, and does not overwrite a prompt", () => {
  const { progress, time, take } = setUp();
  time.nowMs = 3000;
  progress.show(32e9, 64e9);
  expect(take()).toEqual([`\r32000000000 / 64000000000 [${"-".repeat(22)}>${"_".repeat(21)}] 50.00%`]);
  progress.interrupt(false);
  time.nowMs = 4000;
  progress.show(1, 2);
  expect(take()).toEqual([`\r${" ".repeat(79)}\r\x1b[A\n`]);
  progress.interrupt(true);
  progress.show(1, 2);
  expect(take()).toEqual([expect.stringContaining("1 / 2 [")]);
});
