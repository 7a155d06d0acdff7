import { expect, test } from "vitest";
import { Wait } from "../base/waits.ts";
import { Share, slicerOf } from "./slicer.ts";
import { createStderrLogger } from "./node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "./virtual/index.ts";

/** Takes a whole turn, and ends only when the test says so. */
class ListWait extends Wait {
  readonly isDone = false;
  readonly error = undefined;
  resume: (() => void) | undefined;

  override turnFraction(): number {
    return this.isReleased ? 0 : 1;
  }

  begin(resume: () => void): void {
    if (!this.isReleased) this.resume = resume;
  }

  release(): void {
    this.isReleased = true;
    this.resume = undefined;
  }
}

function setUp() {
  const scheduler = new Scheduler();
  const [drive, internet, log] = [new VirtualDrive({ seed: 1 }), new VirtualInternet(), createStderrLogger("fatal")];
  const { clock } = createVirtualPlatform({ scheduler, drive, internet, host: "h", seed: 1, log });
  const list = (operation = "range", share?: Share): ListWait => {
    const wait = new ListWait();
    slicerOf(clock).after(operation, wait, () => undefined, share);
    return wait;
  };
  return { scheduler, list };
}

const haveBegun = (...waits: ListWait[]): boolean[] => waits.map(({ resume }) => resume !== undefined);

test("a turn ends with the reader's step, although the reader still holds its bytes", async () => {
  const { scheduler, list } = setUp();
  const waits = [list(), list(), list()];
  waits[0].resume!();
  expect(haveBegun(...waits)).toEqual([true, false, false]);
  await scheduler.runFor(1);
  expect(haveBegun(...waits)).toEqual([true, true, false]);
});

test("a list queues behind no other operation, and under contention behind no other identity", () => {
  const { list } = setUp();
  const [greedy, light] = [new Share(), new Share()];
  greedy.isContended = light.isContended = true;
  const waits = [list(), list(), list("apply"), list("range", greedy), list("range", greedy), list("range", light)];
  expect(haveBegun(...waits)).toEqual([true, false, true, true, false, true]);
});

test("cancelled lists cost the next list one tick in all", async () => {
  const { scheduler, list } = setUp();
  const cancelled = Array.from({ length: 1_000 }, () => list());
  const next = list();
  for (const wait of cancelled) wait.release();
  await scheduler.runFor(11);
  expect(haveBegun(next)).toEqual([true]);
});
