/** The cache of range responses. */
import { expect, test } from "vitest";
import type { KeyRange } from "./key-range.ts";
import { RangeCache, type PendingRead } from "./range-cache.ts";

const none = new Uint8Array(0);
const key = (text: string): Uint8Array => Buffer.from(text);
const point = (text: string): KeyRange => ({ key: key(text), rangeEnd: none });
const span = (from: string, to: string): KeyRange => ({ key: key(from), rangeEnd: key(to) });

class CacheFixture {
  now = 0;
  readonly cache = new RangeCache(() => this.now);

  read(id: string, range = point(id), revision = 0n): PendingRead {
    return this.cache.begin(id, range, revision);
  }

  keep(id: string, range = point(id), { headerRevision = 1n, revision = 0n, size = 1 } = {}): void {
    this.cache.store(this.read(id, range, revision), new Uint8Array(size).fill(id.charCodeAt(0)), headerRevision);
  }

  has(id: string): boolean {
    return this.cache.find(id, 0n) !== undefined;
  }
}

test("a response is served from the cache until a write overlaps its range", () => {
  const fixture = new CacheFixture();
  fixture.keep("a");
  fixture.keep("b");
  fixture.keep("span", span("a", "c"));
  fixture.keep("old", span("a", "c"), { revision: 5n });
  fixture.cache.invalidate(point("b"));
  expect(["a", "b", "span", "old"].map((id) => fixture.has(id))).toEqual([true, false, false, true]);
  fixture.cache.invalidate(span("a", "b"));
  expect(["a", "old"].map((id) => fixture.has(id))).toEqual([false, true]);
  expect(fixture.cache.size).toBe(1);
});

test("a read is not cached if its range was written while it was in flight", () => {
  const fixture = new CacheFixture();
  const [touched, other] = [fixture.read("a"), fixture.read("b")];
  fixture.cache.invalidate(point("a"));
  fixture.cache.store(touched, key("stale"), 1n);
  fixture.cache.store(other, key("good"), 1n);
  expect([fixture.has("a"), fixture.has("b")]).toEqual([false, true]);
});

test("a response expires after five seconds", () => {
  const fixture = new CacheFixture();
  fixture.keep("a");
  fixture.now = 5000;
  expect(fixture.has("a")).toBe(true);
  fixture.now = 5001;
  expect(fixture.has("a")).toBe(false);
  expect(fixture.cache.size).toBe(0);
});

test("a response below the minimum revision is not served", () => {
  const fixture = new CacheFixture();
  fixture.keep("a", point("a"), { headerRevision: 7n });
  expect(fixture.cache.find("a", 8n)).toBeUndefined();
  expect(fixture.cache.find("a", 7n)).toBeDefined();
});

test("a read at a compacted revision is not cached", () => {
  const fixture = new CacheFixture();
  fixture.cache.compacted(10n);
  expect([9n, 10n, 0n].map((revision) => fixture.cache.isCompacted(revision))).toEqual([true, false, false]);
  fixture.keep("a", point("a"), { revision: 9n });
  expect(fixture.has("a")).toBe(false);
});

test("the cache is bounded in entries and bytes, and evicts the least recently used entry", () => {
  const fixture = new CacheFixture();
  for (let index = 0; index < 3000; index++) fixture.keep(`k${index}`);
  expect(fixture.cache.size).toBe(2048);
  expect([fixture.has("k0"), fixture.has("k2999")]).toEqual([false, true]);
  const large = new CacheFixture();
  for (let index = 0; index < 100; index++) {
    large.keep(`k${index}`, point(`k${index}`), { size: 1 << 20 });
    expect(large.has("k0")).toBe(true);
  }
  expect(large.cache.size).toBe(64);
  large.keep("huge", point("huge"), { size: (1 << 20) + 1 });
  expect(large.has("huge")).toBe(false);
});
