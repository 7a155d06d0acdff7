import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { FreePages } from "./free-pages.ts";
import { Freelist } from "./freelist.ts";

const kinds = fc.oneof({ arbitrary: fc.constantFrom("open", "close", "commit"), weight: 30 }, fc.constant("rollback"));
const steps = fc.array(fc.record({ kind: kinds, pick: fc.nat() }), {
  maxLength: 120,
  size: "max",
});

test("a page is pending while an open reader can see it, and no longer", async () => {
  const property = fc.property(steps, fc.constantFrom(1, 1000), (drawn, pagesPerStep) => {
    const freelist = new Freelist(pagesPerStep);
    const readers: { txid: number; pages: readonly number[] }[] = [];
    let pages = [2, 3, 4, 5];
    let end = 6;
    let txid = 1;
    // A rollback forgets which transaction wrote the page, so readers that are older than the page hold it too.
    let isExact = pagesPerStep > 1;
    freelist.grow(end);
    for (const { kind, pick } of drawn) {
      if (kind === "open") {
        freelist.addReader(txid);
        readers.push({ txid, pages });
      } else if (kind === "close") {
        for (const reader of readers.splice(pick % (readers.length + 1), 1)) freelist.removeReader(reader.txid);
      } else {
        freelist.releasePending();
        const visible = new Set([pages, ...readers.map((reader) => reader.pages)].flat());
        expect(freelist.freeCount + freelist.pendingCount).toBe(end - 2 - pages.length);
        if (isExact || readers.length === 0) expect(freelist.pendingCount).toBe(visible.size - pages.length);
        const replaced = pages[pick % pages.length];
        expect(freelist.free(replaced, 1, txid + 1)).toBe(true);
        if (kind === "rollback") {
          freelist.rollback(txid + 1, end);
          isExact = false;
          continue;
        }
        const hasFreePage = freelist.freeCount > 0;
        const id = freelist.allocate(1, ++txid) || end++;
        if (hasFreePage) expect(freelist.freeCount + freelist.pendingCount).toBe(end - 2 - pages.length);
        expect(visible.has(id)).toBe(false);
        freelist.grow(end);
        freelist.noteWritten(id, txid);
        pages = pages.map((page) => (page === replaced ? id : page));
      }
    }
  });
  await fc.assert(property, { numRuns: 200 });
});

test.each([false, true])(
  "the pages of a slow reader are released in steps (a later reader is open: %s)",
  (hasOther) => {
    const freelist = new Freelist(10);
    freelist.grow(1002);
    freelist.addReader(1);
    if (hasOther) freelist.addReader(2);
    for (let id = 2; id < 1002; id++) freelist.noteWritten(id, 1);
    for (let id = 2; id < 1002; id++) freelist.free(id, 1, 3 + (id >>> 8));
    freelist.releasePending();
    const added = vi.spyOn(FreePages.prototype, "add");
    onTestFinished(() => added.mockRestore());
    freelist.removeReader(1);
    freelist.releasePending();
    if (hasOther) {
      expect([freelist.freeCount, freelist.pendingCount]).toEqual([0, 1000]);
      freelist.removeReader(2);
      freelist.releasePending();
    }
    expect([freelist.freeCount, freelist.pendingCount, added.mock.calls.length]).toEqual([1000, 0, 10]);
    freelist.giveBack(freelist.allocate(1, 10), 1);
    expect(added).toHaveBeenCalledTimes(11);
    expect(freelist.allocate(600, 10, 602)).toBe(2);
    expect(freelist.usedEnd).toBe(602);
  },
);
