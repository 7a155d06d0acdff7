import { expect, test } from "vitest";
import { FailpointPath } from "./failpoint-path.ts";
import { Failpoints } from "./failpoints.ts";

/** A path on which each call of `wake` ends one sleep. */
function createPath() {
  const sleepers: (() => void)[] = [];
  const events: string[] = [];
  const points = new Failpoints({
    panic: (message) => {
      throw new Error(message);
    },
    delay: () => new Promise((resolve) => sleepers.push(resolve)),
    random: () => 0,
    print: () => undefined,
  });
  const path = new FailpointPath({
    points: points.slots,
    onUnblocked: () => void events.push("free"),
    onError: (error) => void events.push(String(error)),
  });
  const wake = async (): Promise<void> => {
    sleepers.shift()?.();
    await new Promise(setImmediate);
  };
  const step = (name: string) => (): void => void events.push(name);
  return { points, path, seen: events, wake, step };
}

test("steps run immediately while no failpoint sleeps", () => {
  const { path, seen: events, step } = createPath();
  path.pass("raftBeforeSave", step("a"));
  path.pass(undefined, step("b"));
  expect(events).toEqual(["a", "b"]);
  expect(path.isBlocked).toBe(false);
});

test("a sleep blocks its step and later steps, which then evaluate their own failpoints in order", async () => {
  const { points, path, seen: events, wake, step } = createPath();
  points.set("raftBeforeSave", "2*sleep(1)");
  path.pass("raftBeforeSave", step("a"));
  path.pass("raftAfterSave", () => {
    events.push("b");
    path.pass(undefined, step("last"));
  });
  path.pass("raftBeforeSave", step("c"));
  expect(events).toEqual([]);
  await wake();
  expect(events).toEqual(["a", "b"]);
  expect(path.isBlocked).toBe(true);
  await wake();
  expect(events).toEqual(["a", "b", "c", "last", "free"]);
  expect(path.isBlocked).toBe(false);
});

test("a failpoint that is disabled during a sleep blocks no further steps", async () => {
  const { points, path, seen: events, wake, step } = createPath();
  points.set("raftBeforeSave", "sleep(1)");
  for (const name of ["a", "b", "c"]) path.pass("raftBeforeSave", step(name));
  points.clear("raftBeforeSave");
  await wake();
  expect(events).toEqual(["a", "b", "c", "free"]);
});

test("a step that throws after a sleep is reported, and the queued steps are dropped", async () => {
  const { points, path, seen: events, wake, step } = createPath();
  points.set("raftBeforeSave", "1*sleep(1)->panic");
  path.pass("raftBeforeSave", step("a"));
  path.pass("raftBeforeSave", step("b"));
  path.pass(undefined, step("c"));
  await wake();
  expect(events).toEqual(["a", "Error: failpoint panic: raftBeforeSave"]);
  expect(path.isBlocked).toBe(false);
});
