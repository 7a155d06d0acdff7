import fc from "fast-check";
import { expect, test } from "vitest";
import { Freelist } from "./freelist.ts";

const kinds = fc.oneof({ arbitrary: fc.constantFrom("open", "close", "commit"), weight: 30 }, fc.constant("rollback"));
const steps = fc.array(fc.record({ kind: kinds, pick: fc.nat() }), {
  maxLength: 120,
  size: "max",
});

test("a page is pending while an open reader can see it, and no longer", () => {
  const property = fc.property(steps, (drawn) => {
    const freelist = new Freelist();
    const readers: { txid: number; pages: readonly number[] }[] = [];
    let pages = [2, 3, 4, 5];
    let end = 6;
    let txid = 1;
    // A rollback forgets which transaction wrote the page, so readers that are older than the page hold it too.
    let isExact = true;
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
        const id = freelist.allocate(1, ++txid) || end++;
        expect(visible.has(id)).toBe(false);
        freelist.grow(end);
        freelist.noteWritten(id, txid);
        pages = pages.map((page) => (page === replaced ? id : page));
      }
    }
  });
  fc.assert(property, { numRuns: 200 });
});
