import { expect, test } from "vitest";
import { Compare_CompareResult, Compare_CompareTarget } from "../../wire/gen/etcdserverpb/rpc.ts";
import { parseComparison } from "./comparison.ts";
import { splitWords } from "./shell-words.ts";
import { splitWatchArguments } from "./watch-arguments.ts";

test("a comparison is parsed with Go's quoting and arbitrary whitespace", () => {
  const compare = parseComparison('mod( "k\\x20y")   !=  "12" and the rest');
  expect(Buffer.from(compare.key).toString()).toBe("k y");
  expect(compare.target).toBe(Compare_CompareTarget.MOD);
  expect(compare.result).toBe(Compare_CompareResult.NOT_EQUAL);
  expect(compare.modRevision).toBe(12n);
});

test("a lease is compared by its id in hexadecimal", () => {
  const compare = parseComparison('lease("k") = "1bdfa201f9206dee"');
  expect(compare.target).toBe(Compare_CompareTarget.LEASE);
  expect(compare.lease).toBe(0x1bdfa201f9206deen);
  expect(() => parseComparison('lease("k") = "none"')).toThrow('invalid txn compare request: lease("k") = "none"');
});

test.each([
  ['value("k") = v', 'malformed comparison: value("k") = v; got value("k") = ""'],
  ['value(k) = "v"', 'malformed comparison: value(k) = "v"; got value("")  ""'],
  ['value("k")="v"', 'malformed comparison: value("k")="v"; got value("k")  ""'],
  ['bogus("k") = "1"', 'malformed comparison: bogus("k") = "1" (unknown target bogus)'],
  ['mod("k") > "abc"', 'invalid txn compare request: mod("k") > "abc"'],
  ["mod k", "malformed comparison: mod k"],
])("%s is rejected with upstream's message", (line, message) => {
  expect(() => parseComparison(line)).toThrow(expect.objectContaining({ message, exitCode: 3 }));
});

test("a line is split at whitespace outside quotes", () => {
  expect(splitWords(`put "sp ace" 'new\\nline' x"y`)).toEqual(["put", "sp ace", "new\\nline", 'x"y']);
});

const noEnvironment = { key: "", rangeEnd: "" };

test("the arguments after watch's separator are the command", () => {
  const words = {
    raw: ["a", "--rev=1", "b", "--", "echo", "hi"],
    parsed: ["a", "b", "echo", "hi"],
    isInteractive: false,
  };
  expect(splitWatchArguments(words, noEnvironment)).toEqual({ keys: ["a", "b"], command: ["echo", "hi"] });
});

test("the key of a watch comes from the arguments or the environment, not from both", () => {
  const environment = { key: "k", rangeEnd: "z" };
  const none = { raw: [], parsed: [], isInteractive: false };
  expect(splitWatchArguments(none, environment)).toEqual({ keys: ["k", "z"], command: [] });
  const both = { raw: ["a"], parsed: ["a"], isInteractive: false };
  expect(() => splitWatchArguments(both, environment)).toThrow("found conflicting environment key");
  expect(() => splitWatchArguments(none, noEnvironment)).toThrow("bad number of arguments");
});
