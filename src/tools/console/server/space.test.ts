import { expect, test } from "vitest";
import type { SpacePart } from "../api.ts";
import { disjointParts } from "./space.ts";

function part(id: string, liveBytes: number, isKey = false): SpacePart {
  return { name: { id, text: id }, isKey, isRemainder: false, keys: 0, liveBytes, historyBytes: 0, bytesPerMinute: 0 };
}

test("nested prefixes become disjoint parts that add up to the total", () => {
  const prefixes = [part("/a/", 70), part("/a/b/", 40), part("/a/b/c", 25, true), part("/a/b/cd/", 12), part("/z/", 9)];
  const parts = disjointParts({ keys: 0, liveBytes: 100, historyBytes: 0 }, prefixes);
  expect(parts.map(({ name, liveBytes, isRemainder }) => [name?.id, liveBytes, isRemainder])).toEqual([
    ["/a/", 30, true],
    ["/a/b/c", 25, false],
    [undefined, 21, true],
    ["/a/b/cd/", 12, false],
    ["/z/", 9, false],
    ["/a/b/", 3, true],
  ]);
});
