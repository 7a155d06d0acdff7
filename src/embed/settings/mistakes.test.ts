import { expect, test } from "vitest";
import { mute } from "../../platform/quiet-logger.ts";
import { settingsReport } from "../host/settings-report.ts";
import { parseAuditRules } from "./audit-rules.ts";
import { variableOf } from "./environment.ts";
import { parseArguments } from "./parse.ts";
import { resolveSettings, type Settings } from "./settings.ts";

const resolve = (args: string[], environment = {}, text = ""): Settings =>
  resolveSettings(parseArguments(args), { environment, log: mute, readFile: () => text });
const fromFile = (text: string): Settings => resolve(["--config-file=f"], {}, text);

function fromEachSource(name: string, value: string): Settings[] {
  const entries = Object.entries({
    "quorate-backup-url": "/b",
    "quorate-backup-schedule": "@daily",
    [`quorate-${name}`]: value,
  });
  return [
    resolve(entries.map(([key, text]) => `--${key}=${text}`)),
    resolve([], Object.fromEntries(entries.map(([key, text]) => [variableOf(key), text]))),
    fromFile(JSON.stringify(Object.fromEntries(entries))),
  ];
}

function expectMistake({ mistakes, warnings }: Settings, text: string): void {
  expect(mistakes).toEqual([expect.stringContaining(text)]);
  expect(warnings).toContain(mistakes[0]);
}

test.each([
  ["space-reserve-bytes", "10", "write 10485760 for 10 MiB"],
  ["space-volume-reserve-bytes", "512", "the default is used"],
  ["audit-log", "false", "omit the setting"],
  ["audit-log", "--quorate-audit-strict", "the next flag"],
  ["audit-log", "/log/audit-%Y.log", "not expanded"],
  ["audit-log", "/log/a.log # audit", "write only the path"],
  ["audit-rotation", '{"maxsize":104857600}', "write 100 for"],
  ["audit-rotation", '{"maxage":604800}', "write 7 for"],
  ["backup-url", "s3:key:SECRET@bucket", "names a local directory"],
  ["backup-url", "s3//bucket", "names a local directory"],
  ["backup-url", "s3://bucket/$(CLUSTER)", "not expanded"],
  ["backup-dir", "nas:/backups", "names a local directory"],
  ["backup-dir", "~/backups", "not expanded"],
  ["backup-dir", "/a,/b", "not a list"],
  ["backup-retention", "3,6m", "write 186d for months"],
  ["backup-retention", "86400", "write 24h"],
  ["backup-schedule", "* */6 * * *", 'write "0 */6 * * *"'],
  ["backup-schedule", "*/90 * * * *", "once every hour"],
])("quorate-%s=%s is accepted with a warning", (name, value, text) => {
  for (const settings of fromEachSource(name, value)) {
    expectMistake(settings, text);
    expect(settings.member.space).toMatchObject({ reserveBytes: 0, volumeReserveBytes: 0 });
    expect(JSON.stringify(settingsReport(settings, undefined))).not.toContain("SECRET");
  }
});

test.each([
  ["space-reserve-bytes", "-1"],
  ["space-reserve-bytes", "200000"],
  ["space-history", "500ms"],
  ["audit-log", "audit.log"],
  ["backup-url", "s3://bucket/a:b"],
  ["backup-dir", "file:///my%20backups"],
  ["backup-dir", "C:\\backups"],
  ["backup-retention", "14,6m0s"],
  ["backup-schedule", "* * * * *"],
  ["backup-schedule", "0 */24 * * *"],
])("quorate-%s=%s is no mistake", (name, value) => {
  for (const { mistakes } of fromEachSource(name, value)) expect(mistakes).toEqual([]);
});

test.each([
  ["3600", 3_600_000, 1],
  ["3.6e3", 3_600_000, 1],
  ["24", 600_000, 1],
  ["60000000000", 60_000, 0],
])("quorate-space-history: %s keeps %i ms", (written, historyMs, count) => {
  const { member, mistakes } = fromFile(`quorate-space-history: ${written}`);
  expect([member.space.historyMs, mistakes.length]).toEqual([historyMs, count]);
});

test("another duration without a unit keeps its meaning", () => {
  const settings = fromFile("corrupt-check-time: 3600");
  expectMistake(settings, "write 3600s");
  expect(settings.member.corruptCheckTimeMs).toBe(0.0036);
  expect(() => fromFile("quorate-backup-url: /b\nquorate-backup-interval: 60")).toThrow("write 60s");
  expect(fromFile("backend-batch-interval: 100000000\nproxy: off\nenable-v2: true").mistakes).toEqual([]);
});

test.each([
  ["quorate_audit_log: /a", "write quorate-audit-log"],
  ["qourate-audit-log: /a", "write quorate-audit-log"],
  ["audit-log: /a", "write quorate-audit-log"],
  ["quorate: { audit-log: /a }", "quorate has no effect"],
  ["peer-transport-security: { quorate-repair: true }", "belongs at the top level"],
  ["quorate-repair:", "stays off"],
  ["name: a\nname: b\nquorate-repair: true\nquorate-repair: false", "line 4: quorate-repair is repeated"],
])("the file %j has a line without effect", (text, problem) => expectMistake(fromFile(text), problem));

test("flags and variables without effect are reported", () => {
  const args = ["--config-file=f", "--quorate-repair"];
  expectMistake(resolve(args), "--quorate-repair has no effect with --config-file");
  expectMistake(resolve([args[0]], { ETCD_QUORATE_REPAIR: "maybe" }), "ETCD_QUORATE_REPAIR has no effect");
  expect(resolve(args, {}, "quorate-repair: yes").mistakes).toEqual([]);
  for (const name of ["QUORATE_AUDIT_LOG", "ETCD_QUORATE_AUDITLOG"])
    expectMistake(resolve([], { [name]: "/a" }), "write ETCD_QUORATE_AUDIT_LOG");
  expect(resolve([], { ETCD_QUORATE_SERVICE_HOST: "h", ETCD_BACKUP_DIR: "/b", QUORATE_YES: "1" }).mistakes).toEqual([]);
  const recipients = ["a", "b"].map((name) => `--quorate-backup-age-recipients=${name}`);
  expectMistake(resolve(["--quorate-backup-url=/b", ...recipients]), "with commas");
});

test("members compare the meaning of their settings, not the spelling", () => {
  const compared = (rules: string, ...args: string[]) =>
    settingsReport(resolve(args), parseAuditRules(`rules: [{ ${rules} }]`, "f")).compared;
  const args = ["--auto-compaction-retention=1", "--quorate-backup-url=/b", "--quorate-backup-retention=2,1d"];
  const respelled = [
    "--auto-compaction-retention=60m",
    "--quorate-backup-url=file:///b/",
    "--quorate-backup-retention=24h,2",
  ];
  const rule = "users: [a, b], record: true";
  expect(compared("record: yes, users: [b, a]", ...respelled)).toEqual(compared(rule, ...args));
  expect(compared("users: [a], record: true", ...args)).not.toEqual(compared(rule, ...args));
  for (const flag of [
    "--auto-compaction-mode=revision",
    "--quorate-backup-url=/c",
    "--quorate-backup-age-recipients=f",
  ]) {
    expect(compared(rule, ...args, flag)).not.toEqual(compared(rule, ...args));
  }
});
