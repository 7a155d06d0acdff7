import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { monitorFileDescriptors } from "./fd-monitor.ts";

test("high file descriptor usage is logged every ten minutes", () => {
  const lines: string[] = [];
  const clock = new ManualClock();
  const limits = Buffer.from("Max open files            10                   20                   files\n");
  let used = 7;
  const disk = {
    list: () => Array.from({ length: used }, String),
    open: () => ({
      readSync: (target: Uint8Array) => (target.set(limits), limits.length),
      close: () => undefined,
    }),
  } as unknown as Disk;
  const timer = monitorFileDescriptors({
    clock,
    disk,
    log: createStderrLogger("warn", (line) => void lines.push(line)),
  });
  expect(lines).toEqual([]);
  used = 8;
  clock.advance(600_000);
  expect(lines).toHaveLength(1);
  expect(JSON.parse(lines[0])).toMatchObject({ msg: "80% of file descriptors are used", used: 8, limit: 10 });
  timer.cancel();
  clock.advance(600_000);
  expect(lines).toHaveLength(1);
});
