import { expect, test } from "vitest";
import { checkEvents, checkHashes, checkWrites } from "./checks.ts";

const created = { name: "a", version: 5, value: "created" };
const updated = { name: "a", version: 8, value: "updated" };

test("a write is lost unless it or its successor is stored", () => {
  expect(checkWrites([created, updated], [updated])).toEqual([]);
  for (const stored of [[], [created], [{ ...updated, value: "other" }], [{ ...updated, version: 9 }]]) {
    expect(checkWrites([updated], stored)).toEqual(["lost write: a=updated at version 8"]);
  }
});

test("events may be missing only in a gap, and never repeated or reordered", () => {
  const writes = [created, updated];
  expect(checkEvents(writes, writes, [])).toEqual([]);
  expect(checkEvents(writes, [created], [])).toEqual(["skipped event: a=updated at version 8"]);
  expect(checkEvents(writes, [], [{ after: 5, through: 8 }])).toEqual(["skipped event: a=created at version 5"]);
  expect(checkEvents(writes, [updated, created], [])).toHaveLength(1);
  expect(checkEvents(writes, [...writes, updated], [])).toHaveLength(1);
});

test("one different hash is reported", () => {
  const check = (...hashes: number[]) => checkHashes(hashes.map((hash) => ({ hash, compact_revision: "1" })));
  expect(check(7, 7, 7)).toEqual([]);
  expect(check(7, 7, 9)).toEqual(["the hashes differ: 7, 7, 9"]);
});
