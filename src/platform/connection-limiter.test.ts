import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { ConnectionLimiter, type ConnectionSlot } from "./connection-limiter.ts";

function limiterOf(max: number) {
  const clock = new ManualClock();
  const evicted: string[] = [];
  const reports = { count: 0 };
  const limiter = new ConnectionLimiter(max, clock, () => reports.count++);
  const take = (host: string, name = host): ConnectionSlot | undefined => limiter.take(host, () => evicted.push(name));
  const fill = (host: string, count: number): ConnectionSlot[] =>
    Array.from({ length: count }, (_, index) => take(host, `${host}${index}`)!);
  return { clock, evicted, reports, take, fill };
}

test("a host's new connection is rejected while its others are active, and then replaces the least active one", () => {
  const { clock, evicted, reports, take, fill } = limiterOf(4);
  const slots = fill("a", 4);
  expect(take("a")).toBeUndefined();
  clock.advance(1000);
  slots[3].touch();
  expect(take("a")).toBeDefined();
  expect([evicted, reports.count]).toEqual([["a2"], 1]);
  // The evicted socket's close event must not free a second slot.
  slots[2].release();
  expect(take("a")).toBeUndefined();
});

test("a connection that predates a leak outlives it, although it has been idle for longer", () => {
  const { clock, evicted, take, fill } = limiterOf(10);
  take("a", "established");
  clock.advance(20_000);
  fill("a", 9);
  for (let count = 0; count < 20; count++) {
    clock.advance(500);
    expect(take("a")).toBeDefined();
  }
  expect(evicted).not.toContain("established");
});

test("an old leak is evicted when the newer connections are active", () => {
  const { clock, evicted, take, fill } = limiterOf(4);
  fill("a", 2);
  clock.advance(60_000);
  take("a", "active");
  take("a", "active");
  expect(take("a")).toBeDefined();
  expect(evicted).toEqual(["a1"]);
});

test("other hosts are always admitted at the expense of the largest, which cannot evict them", () => {
  const { clock, evicted, take, fill } = limiterOf(400);
  const leaked = fill("a", 400);
  expect(fill("b", 150)).not.toContain(undefined);
  clock.advance(3_600_000);
  for (const slot of leaked) slot.touch();
  expect(take("a")).toBeUndefined();
  expect(evicted.filter((name) => name.startsWith("a"))).toHaveLength(150);
  expect(evicted).toHaveLength(150);
});

test("evicted clients that reconnect do not evict each other endlessly", () => {
  const { clock, evicted, take, fill } = limiterOf(1000);
  fill("a", 1000);
  clock.advance(1000);
  while (take("a") !== undefined);
  expect(evicted).toHaveLength(64);
  clock.advance(50);
  expect(take("a")).toBeDefined();
});

test("an exempt connection is never evicted", () => {
  const { clock, take, fill } = limiterOf(2);
  for (const slot of fill("a", 2)) slot.isExempt = true;
  clock.advance(3_600_000);
  expect([take("a"), take("b")]).toEqual([undefined, undefined]);
});

test("a quiet watch is evicted only if every inactive connection has requests", () => {
  const { clock, evicted, take, fill } = limiterOf(4);
  fill("a", 2);
  take("a", "watch")!.hasRequests = () => true;
  clock.advance(5000);
  take("a", "leaked");
  clock.advance(1000);
  take("a");
  expect(evicted).toEqual(["leaked"]);
  take("a");
  expect(evicted).toEqual(["leaked", "watch"]);
});
