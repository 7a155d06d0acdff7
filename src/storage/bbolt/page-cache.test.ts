import { expect, test } from "vitest";
import { PageFlag, writePageHeader } from "./format.ts";
import { PageCache } from "./page-cache.ts";
import { Page } from "./page.ts";

function leaf(id: number, pages = 1): Page {
  const bytes = new Uint8Array(pages * 1024);
  writePageHeader(new Uint32Array(bytes.buffer), 0, id, PageFlag.leaf, 0, pages - 1);
  return new Page(id, bytes);
}

test("the size limit holds across adds, replacements and removals", () => {
  const cache = new PageCache(20_000);
  for (let id = 2; id < 500; id++) {
    cache.add(leaf(id % 60, 1 + (id % 3)));
    if (id % 7 === 0) cache.remove(id % 60);
    if (id % 5 === 0) cache.get((id * 3) % 60);
    expect(cache.bytes).toBeLessThanOrEqual(20_000);
  }
  expect(cache.bytes).toBeGreaterThan(10_000);
});

test("a hot page survives a scan, and a loop smaller than the cache misses only on its first pass", () => {
  const cache = new PageCache(20 * 1424);
  const hot = leaf(1000);
  cache.add(hot);
  for (let id = 2; id < 300; id++) {
    cache.add(leaf(id));
    expect(cache.get(1000)).toBe(hot);
  }
  let misses = 0;
  for (let round = 0; round < 10; round++) {
    for (let id = 2000; id < 2010; id++) {
      if (cache.get(id) !== undefined) continue;
      misses++;
      cache.add(leaf(id));
    }
  }
  expect(misses).toBe(10);
});

test("branches beyond their reserve count toward the limit", () => {
  const cache = new PageCache(10 * 1424);
  cache.branchReserveBytes = 5 * 1424;
  const ids = Array.from({ length: 100 }, (_, index) => index + 2);
  for (const id of ids) {
    const bytes = new Uint8Array(1024);
    writePageHeader(new Uint32Array(bytes.buffer), 0, id, PageFlag.branch, 0, 0);
    cache.add(new Page(id, bytes));
  }
  expect(ids.filter((id) => cache.peek(id) !== undefined)).toHaveLength(15);
});

test.each(["branch", "leaf"] as const)("a %s does not keep the buffer of its commit alive", (kind) => {
  const cache = new PageCache(20_000);
  cache.branchReserveBytes = 20_000;
  const buffer = new ArrayBuffer(16 * 1024);
  writePageHeader(new Uint32Array(buffer), 0, 2, PageFlag[kind], 0, 0);
  cache.add(new Page(2, new Uint8Array(buffer, 0, 1024)));
  expect(cache.peek(2)?.bytes.buffer.byteLength).toBe(1024);
});
