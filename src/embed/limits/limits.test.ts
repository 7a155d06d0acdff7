import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { mute } from "../../platform/quiet-logger.ts";
import type { Limits } from "../../server/contract/prefix-quotas.ts";
import { LimitsFile } from "./limits-file.ts";
import { parseLimits } from "./parse-limits.ts";

const parse = (text: string): Limits => parseLimits("f", text);
const one = (fields: string): string => `quotas:\n  - { ${fields} }\n`;

test("the manual's example sets the limits that it describes", () => {
  const page = readFileSync(new URL("../../../docs/operations/capacity.md", import.meta.url), "utf8");
  expect(parse(/```yaml\n([^`]+)/.exec(page)![1]).quotas).toMatchObject([
    { name: "1", isEnforced: true, limits: { liveBytes: 200 << 20, keys: 50_000, historyBytes: 400 << 20 } },
    { name: "2", isEnforced: false, isPerChild: false, limits: { keys: Infinity } },
    { name: "tenants", isPerChild: true, prefix: Buffer.from("/") },
  ]);
  expect(parse(one("prefix: 010, bytes: 1.5GB, history: unlimited")).quotas).toMatchObject([
    { prefix: Buffer.from("010"), limits: { liveBytes: 1.5e9, historyBytes: Infinity } },
  ]);
});

test("the fingerprint depends only on the limits", () => {
  const of = (...quotas: string[]) => parse(`quotas: [${quotas.map((each) => `{${each}}`).join(",")}]`).fingerprint;
  const [a, b] = ["prefix: a, bytes: 1Mi", "prefix: b, keys: 1"];
  expect(of(a, b)).toBe(of(`${b}, name: x`, "bytes: 1024KiB, prefix: a"));
  expect(of(`${a}, mode: REPORT`)).toBe(of(`${a}, mode: report`));
  const others = ["mode: report", "each-child: true", "keys: 1", "history: 1MB"].map((more) => of(`${a}, ${more}`));
  expect(new Set([of(), of(a), of(a, b), ...others]).size).toBe(7);
});

test.each([
  ["keys: 1, each-child", "true", ["TRUE", "True", "yes", "On", "Y", '"true"', "!!bool YES"]],
  ["keys: 1, each-child", "false", ["FALSE", "False", "no", "OFF"]],
  ["keys", "1000", ["1_000", "+1000", "0x3E8", "0o1750", "1e3", "1e+03", "1000.0"]],
])("%s: %s has all of YAML's spellings", (key, plain, spellings) => {
  const read = (value: string): Limits => parse(one(`prefix: /a/, ${key}: ${value}`));
  for (const spelling of spellings) expect(read(spelling), spelling).toEqual(read(plain));
});

test.each([
  ["", 'line 1: expected a list named "quotas"'],
  ["# nothing\nquotas:\n", 'line 2: expected a list named "quotas"'],
  ["quota: []", 'unknown key "quota"'],
  ["quotas: []\nquotas: []", 'line 2: duplicate key "quotas"'],
  ["quotas: []\n---\nquotas: []", "only one document"],
  ["quotas: [/a/]", "expected a quota"],
  ["quotas:\n  - { prefix: /a/, keys: 5", "a bracket is open"],
  [one("prefix: /a/, keys: 1, keys: 2"), 'line 2: duplicate key "keys"'],
  [one('prefix: /a/, "\\e[2J": 1'), 'unknown key "\\x1b[2J"'],
  [one("prefix: /a/"), "has no limit"],
  [one("keys: 1"), "has no prefix"],
  [one("prefix: !!binary L2Ev, keys: 1"), "without a tag"],
  ["quotas:\n  - prefix: |\n      /a/\n    keys: 1\n", "ends with a line break"],
  [one("prefix: \u201c/a/\u201d, keys: 1"), "typographic quotes"],
  [one("prefix: , keys: 1"), "prefix must be"],
  ...["200", "200M", "0MB", "-1MB", "[1MB]", "99999999TiB"].map((size) => [
    one(`prefix: a, bytes: ${size}`),
    "bytes must",
  ]),
  ...["0", "1.5", "-1", ".inf", "yes", "010", "+010"].map((keys) => [one(`prefix: a, keys: ${keys}`), "keys must"]),
  [one("prefix: a, keys: 1, mode: warn"), 'mode must be enforce or report, not "warn"'],
  ["quotas: [{prefix: a, keys: 1}, {prefix: a, keys: 2}]", "another quota has the prefix a"],
  ["quotas: [{prefix: a, keys: 1}, {prefix: b, keys: 2, name: 1}]", "another quota has the name 1"],
  [`quotas: [${"1,".repeat(1001)}]`, "more than 1000 quotas"],
])("invalid file %# is rejected with its cause", (text, reason) => {
  expect(() => parse(text)).toThrow(reason);
});

test("a reload follows a ConfigMap's link, skips a file in flux, and keeps the limits after an error", async () => {
  const folder = mkdtempSync(join(tmpdir(), "limits-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "limits.yaml");
  const publish = (version: string, content: string | Buffer): void => {
    mkdirSync(join(folder, version));
    writeFileSync(join(folder, version, "limits.yaml"), content);
    symlinkSync(version, join(folder, "..next"));
    renameSync(join(folder, "..next"), join(folder, "..data"));
  };
  await expect(LimitsFile.open(path, mute)).rejects.toThrow(/--quorate-limits-file: open .*no such file/);
  publish("1", one("prefix: a, keys: 1"));
  symlinkSync("..data/limits.yaml", path);
  const applied: number[] = [];
  const target = {
    fileError: undefined as string | undefined,
    configure: ({ quotas }: Limits) => void applied.push(quotas[0].limits.keys),
  };
  const file = await LimitsFile.open(path, mute);
  file.follow(target, { every: () => undefined });
  const settle = async (): Promise<void> => {
    for (let count = 0; count < 3; count++) await file.poll(target);
  };
  publish("2", Buffer.from(`\ufeff${one("prefix: a, keys: 2").replaceAll("\n", "\r\n")}`, "utf16le"));
  await settle();
  writeFileSync(path, "quotas:\n- prefix: a\n  keys: 3");
  await file.poll(target);
  writeFileSync(path, "quotas:\n- prefix: a\n  keys: 300\n");
  await settle();
  expect(applied).toEqual([1, 2, 300]);
  writeFileSync(path, "");
  await settle();
  expect(target.fileError).toContain("expected a list");
  rmSync(join(folder, "2", "limits.yaml"));
  await settle();
  expect(target.fileError).toContain("no such file");
  publish("3", one("prefix: a, keys: 4"));
  await settle();
  expect([applied, target.fileError]).toEqual([[1, 2, 300, 4], undefined]);
});
