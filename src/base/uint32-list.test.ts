import { expect, test } from "vitest";
import { Uint32List } from "./uint32-list.ts";

test("the list keeps its items while it grows and shrinks", () => {
  const list = new Uint32List();
  for (let index = 0; index < 1000; index++) expect(list.push(2 ** 32 - 1 - index)).toBe(index);
  for (let index = 999; index >= 2; index--) expect(list.pop()).toBe(2 ** 32 - 1 - index);
  expect([...list.view]).toEqual([2 ** 32 - 1, 2 ** 32 - 2]);
  expect(list.view.buffer.byteLength).toBeLessThan(300);
  list.clear();
  expect(list.pop()).toBeUndefined();
});
