import { expect, test } from "vitest";
import { PermissionTree } from "./permission-tree.ts";

const letters = "abcdefghijkl".split("");

/**
 * The results of `Contains` in etcd's pkg/adt, versions 3.6.18 and 3.7.5, after inserting the intervals in this order. `*` is
 * an open end. There is one digit for each inverted range: [b, a), [c, a), [c, b), [d, a) and so on.
 */
const recorded = [
  [
    "gi gh ej",
    "000000111111111111111111111100000001000000000000000000000000000000",
    "000000111111111111111000000000000001000000000000000000000000000000",
  ],
  [
    "a* ce cd df jk",
    "111111000100011000111000111100011111000111111000111111100011111111",
    "111000000100011000111000111100011111000111111000111111100011111111",
  ],
  [
    "c* hj cj gh ab j* fg k* bc f* h*",
    "111111111111111111111111111111111111000111111000111111100011111111",
    "111111111111111111111111111111111111111111111111111111111111111111",
  ],
  [
    "gh gl gj jk de gk fi cg ef gk bc dh gh e* jl ad ag gi gh dg cg af bc",
    "100111000000001111111111111111111111111111111111111111100000001111",
    "100111000000001111111111111111111111000000011000000011100000001111",
  ],
];

test.each(recorded)("inverted ranges are permitted as upstream permits them, with %s", (intervals, etcd36, etcd37) => {
  const results = [false, true].map((ordersByEnd) => {
    const tree = new PermissionTree(ordersByEnd);
    for (const [start, end] of intervals.split(" ")) {
      tree.insert({ start: Buffer.from(start), end: Buffer.from(end === "*" ? "" : end) });
    }
    const permits = (key: string, end: string): number =>
      Number(tree.permitsInverted(Buffer.from(key), Buffer.from(end)));
    return letters.flatMap((key, at) => letters.slice(0, at).map((end) => permits(key, end))).join("");
  });
  expect(results).toEqual([etcd36, etcd37]);
});
