import { expect, test } from "vitest";
import { createStderrLogger } from "../../../platform/node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../../platform/virtual/index.ts";
import { type LoadedState, VerifiedState } from "./verified-state.ts";

const state = {} as LoadedState;

/** The two files have equal sizes and times. */
function keepSecondFile() {
  const scheduler = new Scheduler();
  const [drive, internet, log] = [new VirtualDrive({ seed: 1 }), new VirtualInternet(), createStderrLogger("fatal")];
  const { disk, clock } = createVirtualPlatform({ scheduler, drive, internet, host: "h", seed: 1, log });
  for (const path of ["/first", "/second"]) disk.open(path, "create").close();
  const verified = new VerifiedState(clock);
  verified.keep(7, disk.stat("/second"), state);
  return { scheduler, disk, verified };
}

test("the state follows its file through a rename, and is taken once", () => {
  const { disk, verified } = keepSecondFile();
  disk.rename("/second", "/7.snap.db");
  expect(verified.take(7, disk.stat("/7.snap.db"))).toBe(state);
  expect(verified.take(7, disk.stat("/7.snap.db"))).toBeUndefined();
});

test.each([
  [7, "/first"],
  [8, "/second"],
])("the snapshot at index %i in %s does not get the state of another", (index, path) => {
  const { disk, verified } = keepSecondFile();
  expect(verified.take(index, disk.stat(path))).toBeUndefined();
});

test("the state of a snapshot that is never installed is freed", async () => {
  const { scheduler, disk, verified } = keepSecondFile();
  await scheduler.runFor(10_001);
  expect(verified.take(7, disk.stat("/second"))).toBeUndefined();
});
