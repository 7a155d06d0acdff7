import { expect, test } from "vitest";
import { memberVerdict, rowVerdict, snapshotVerdict, sourceVerdict } from "./corruption-verdicts.ts";

/**
 * One character per copy. The first is being judged: `A`, or `a` if it is an unverified copy. Other capitals are hashes,
 * `-` is a member that does not respond, and `!` one that reports its file as corrupt.
 */
const table = [
  // copies, member, snapshot, source, row
  ["A", "local", "confirmed", "A", "confirmed"],
  ["AA", "local", "confirmed", "A", "confirmed"],
  ["AB", "none", "disputed", undefined, "tied"],
  ["A!", "none", "confirmed", "A", "confirmed"],
  ["AAB", "local", "confirmed", "A", "confirmed"],
  ["aAB", "none", "confirmed", "A", "confirmed"],
  ["aAA", "local", "confirmed", "A", "confirmed"],
  ["ABB", "peers", "disputed", "B", "outvoted"],
  ["ABC", "none", "disputed", undefined, "outvoted"],
  ["AB-", "none", "disputed", undefined, "tied"],
  ["A--", "none", "unknown", "A", "confirmed"],
  ["A!-", "none", "unknown", "A", "confirmed"],
  ["A!!", "none", "confirmed", "A", "confirmed"],
  ["AABB", "none", "disputed", undefined, "tied"],
  ["AABC", "none", "disputed", undefined, "tied"],
  ["ABB-", "none", "disputed", "B", "outvoted"],
  ["AAB--", "none", "confirmed", "A", "confirmed"],
  ["ABB--", "none", "disputed", "B", "outvoted"],
  ["AAABB", "local", "confirmed", "A", "confirmed"],
  ["AABBB", "peers", "disputed", "B", "outvoted"],
  ["ABBCC", "none", "disputed", undefined, "outvoted"],
] as const;

test.each(table)("%s: member %s, snapshot %s, source %s, row %s", (copies, ...expected) => {
  const others = copies.slice(1);
  const count = (character: string): number => others.split(character).length - 1;
  const [agreeing, differing] = [count("A"), count("B") + count("C")];
  const responses = copies.toUpperCase().replaceAll("-", "").split("");
  const source = sourceVerdict(responses.map((hash) => (hash === "!" ? undefined : hash.charCodeAt(0))));
  const isVerified = copies.startsWith("A");
  expect([
    memberVerdict({ members: copies.length, isVerified, agreeing, differing: [count("B"), count("C")] }),
    snapshotVerdict({ witnesses: others.length, agreeing, differing, declining: count("!") }),
    source === undefined ? undefined : String.fromCharCode(source),
    rowVerdict({ agreeing: 1 + agreeing, differing }),
  ]).toEqual(expected);
});
