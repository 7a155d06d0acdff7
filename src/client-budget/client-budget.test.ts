import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { ClientBudget } from "./client-budget.ts";
import type { Holder } from "./holder.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

/** Its ceiling is 48 MiB. */
function createBudget() {
  const clock = new ManualClock();
  const budget = new ClientBudget(clock, 32 * MiB);
  const evicted = new Set<string>();
  const hold = (path: string, heldBytes: number, progressBytes = Infinity, session?: object) => {
    const holder = {
      kind: "stream" as const,
      remote: { host: "127.0.0.1", port: 1 },
      tls: undefined,
      path,
      session,
      heldBytes,
      queuedBytes: 0,
      takeProgress: () => progressBytes,
      terminate: () => void evicted.add(path),
    } satisfies Holder;
    budget.update(holder);
    return holder;
  };
  const burst = (count: number): void => {
    for (let index = 0; index < count; index++) hold("burst", MiB);
    expect(budget.bytes).toBeLessThanOrEqual(48 * MiB);
  };
  return { clock, budget, evicted, hold, burst };
}

test("a burst of ten times the budget between two checks evicts no smaller stream", () => {
  const { evicted, hold, burst } = createBudget();
  hold("put", 100 * KiB);
  hold("watch", KiB);
  burst(320);
  expect([...evicted]).toEqual(["burst"]);
});

test("a request that was incomplete at one check is not evicted before much larger streams", async () => {
  const { clock, evicted, hold, burst } = createBudget();
  hold("put", 100 * KiB, 16 * KiB);
  await clock.advanceAsync(150);
  burst(48);
  expect([...evicted]).toEqual(["burst"]);
});

test("streams are evicted by their current size", () => {
  const { budget, evicted, hold, burst } = createBudget();
  const [growing, draining] = [hold("growing", KiB), hold("draining", 4 * MiB)];
  hold("largest", 8 * MiB);
  burst(36);
  draining.heldBytes = KiB;
  growing.heldBytes = 2 * MiB;
  budget.update(growing);
  burst(20);
  expect([...evicted]).toEqual(["largest", "growing", "burst"]);
});

test("a connection's burst of small requests evicts no larger stream of another connection", () => {
  const { budget, evicted, hold } = createBudget();
  const [reader, writer] = [{}, {}];
  for (let index = 0; index < 10; index++) budget.remove(hold("completed", 14 * MiB, Infinity, reader));
  hold("list", 14 * MiB, Infinity, reader);
  for (let index = 0; index < 3000; index++) hold("burst", 100 * KiB, Infinity, writer);
  hold("put", MiB, Infinity, {});
  expect([...evicted]).toEqual(["burst"]);
});

test("a paused call is not evicted from a budget that others fill, if nobody waits for it", async () => {
  const { clock, budget, evicted, hold } = createBudget();
  budget.reserve(hold("backup", MiB, 0), "response", MiB, () => undefined);
  hold("watchers", 30 * MiB);
  await clock.advanceAsync(20_000);
  expect([...evicted]).toEqual([]);
});

test.each([512, 1024, 6000])("a budget of %i MiB grants a burst of requests 16 MiB at a time", (limitMiB) => {
  const budget = new ClientBudget(new ManualClock(), limitMiB * MiB);
  for (let count = 0; count < 100; count++) {
    const holder = {
      kind: "stream" as const,
      remote: { host: "127.0.0.1", port: 1 },
      tls: undefined,
      path: "put",
      heldBytes: 0,
      queuedBytes: 0,
      takeProgress: () => Infinity,
      terminate: () => undefined,
    };
    budget.reserve(holder, "request", MiB, () => undefined);
  }
  expect([budget.bytes / MiB, budget.waitingCount]).toEqual([16, 84]);
});

test.each([512, 1024, 65_536])("a budget of %i MiB holds no more objects on the heap than one of 512", (limitMiB) => {
  const budget = new ClientBudget(new ManualClock(), limitMiB * MiB);
  const chunk = new Uint8Array(5);
  budget.retain(chunk);
  expect([budget.limitBytes / budget.bytes, budget.baseBytes]).toEqual([2 ** 22, 512 * MiB]);
  budget.release(chunk);
  expect(budget.bytes).toBe(0);
});
