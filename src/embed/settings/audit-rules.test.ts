import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { Selector } from "../../audit/rules.ts";
import { parseAuditRules } from "./audit-rules.ts";

const rule = (text: string): string => `rules:\n  - { ${text} }\n`;

test.each([
  ["", "expected a mapping with: rules"],
  ["rules: []", "rules must be a list"],
  ["rule: []", 'unknown key "rule"'],
  [`${rule("record: true")}${rule("record: false")}`, 'line 3: the key "rules" is given twice'],
  [rule('record: true, "record": false'), 'line 2: the key "record" is given twice'],
  [rule("record: true, prefix: [/a]"), 'unknown key "prefix"'],
  [rule("record: true, <<: { record: false }"), "merges are not supported"],
  [rule("users: [a]"), "needs record"],
  [rule('record: "false"'), "needs record"],
  [rule("record: false, users: "), "users must be a list"],
  [rule("record: false, users: []"), "users must be a list"],
  [rule("record: false, users: [a\u200b]"), "zero-width space"],
  [rule("record: false, users: [\u201ca\u201d]"), "typographic quotes"],
  [rule("record: false, users: [a\uff0cb]"), "full-width comma"],
  [rule("record: true, classes: [reads]"), "the classes are"],
  [rule("record: true, methods: [put]"), "not a method"],
  [rule('record: true, prefixes: ["/a/*"]'), "wildcards"],
  [rule('record: true, prefixes: ["\\xff"]'), "backslash"],
  [rule("record: true, prefixes: ['\\xff']"), "backslash"],
  [rule("record: true, prefixes: [!!binary /w==]"), "tags"],
  [rule("record: true, prefixes: [010]"), "put it in quotes"],
  [rule('record: true, prefixes: [""]'), "it is empty"],
  [rule('record: true, prefixes: ["/a "]'), "white space"],
  [rule(`record: true, prefixes: [${"a".repeat(257)}]`), "longer than 256"],
  [`${rule("record: true")}  - { record: false, users: [a] }`, "line 3: this rule has no effect"],
  [`${rule("record: true")}---\n${rule("record: false")}`, "only one document"],
])("%j is rejected", (text, problem) => {
  expect(() => parseAuditRules(text, "rules.yaml")).toThrow(problem);
});

test("a range is recorded if it overlaps a prefix, and excluded only if it is within one", () => {
  const text = `rules:
  - { prefixes: [/s/], classes: [read], record: true }
  - { prefixes: [/tmp/], users: [u], record: false }`;
  const { rules } = parseAuditRules(text, "rules.yaml");
  const selects = (user: string, auditClass: "read" | "write", key: string, end = ""): boolean =>
    new Selector(rules, user, "u").selects(auditClass, "", { key: Buffer.from(key), rangeEnd: Buffer.from(end) });
  const reads = [["/s/a"], ["/", "0"], ["\0", "\0"], ["/s"], ["/a", "/s/"], ["/s0", "\0"]];
  expect(reads.map(([key, end]) => selects("u", "read", key, end))).toEqual([true, true, true, false, false, false]);
  const writes = [["/tmp/a"], ["/tmp/", "/tmp0"], ["/tmp/", "/tmp1"], ["/tmp/", "\0"], ["/tmp0"]];
  expect(writes.map(([key, end]) => selects("u", "write", key, end))).toEqual([false, false, true, true, true]);
  expect(selects("other", "write", "/tmp/a")).toBe(true);
});

test.each(["CN=alice", "cn=alice", "/O=ops/CN=alice", "CN=alice,O=ops", "subject=O = ops, CN = alice", "alice, bob"])(
  "%j records alice, but does not exclude her",
  (name) => {
    for (const key of ["users", "certificates"]) {
      for (const record of [true, false]) {
        const { rules, warnings } = parseAuditRules(rule(`${key}: ["${name}"], record: ${record}`), "f");
        expect(warnings).toEqual([expect.stringMatching(/line 2: .*write "alice"/)]);
        const selects = (who: string): boolean =>
          new Selector(rules, who, who).selects(record ? "read" : "write", "", undefined);
        expect([selects("alice"), selects(name)]).toEqual([true, record]);
      }
    }
  },
);

test.each([
  [rule("record: true, certificates: [O=ops]"), "write the common name"],
  [rule("record: true, certificates: [/pki/alice.crt]"), "not with a file"],
  [rule("record: true, users: ['!root']"), "not as a pattern"],
  [rule("record: true, prefixes: [^/s/]"), 'write "/s/"'],
  [rule("record: true, prefixes: [/a/ /b/]"), 'write "/a/" and "/b/"'],
  [rule("record: true, classes: [write], methods: [Range]"), "Range is in the class read"],
  [rule("record: true, classes: [snapshot], prefixes: [/s/]"), "remove prefixes"],
  [rule("record: true, methods: [LeaseRevoke], prefixes: [/s/]"), "remove prefixes"],
  [`${rule("record: false, prefixes: [/a/]")}  - { record: true, prefixes: [/a/s/] }`, "rule 1 matches first"],
])("%j is accepted with a warning", (text, problem) => {
  expect(parseAuditRules(text, "f").warnings).toEqual([expect.stringContaining(problem)]);
});

test("the manual's rules and ordinary names cause no warning", () => {
  const page = ["operations", "reference"]
    .map((folder) => readFileSync(new URL(`../../../docs/${folder}/audit-log.md`, import.meta.url), "utf8"))
    .join("");
  const examples = [...page.matchAll(/```yaml\n([^`]+)/g)].map(([, text]) => text);
  expect(examples).toHaveLength(2);
  const names = rule('record: true, certificates: ["system:node:a", "Example, Inc.", a@b.cn, Alice Smith]');
  const txnReads = rule("record: true, classes: [read], methods: [Txn], prefixes: [/a/]");
  for (const text of [...examples, names, txnReads]) expect(parseAuditRules(text, "f").warnings).toEqual([]);
});
