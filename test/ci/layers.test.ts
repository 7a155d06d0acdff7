/** Runs the layer check on a small project in which each file either breaks one rule or comes close to it. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";

type Case = readonly [folder: string, code: string];

const rejected: readonly Case[] = [
  ["raft", "Date.now();"],
  ["raft", "new Date().getTime();"],
  ["raft", "new Date;"],
  ["raft", "Date();"],
  ["raft", "Temporal.Instant.from(text);"],
  ["raft", 'import { Temporal } from "temporal-polyfill"; Temporal.Now.instant();'],
  ["raft", "const { now } = Date;"],
  ["repair", "Math.random();"],
  ["repair", 'const random = Math["random"];'],
  ["client", "crypto.randomUUID();"],
  ["server", 'import { randomBytes } from "node:crypto";'],
  ["server", 'import * as all from "node:crypto";'],
  ["server/apply", 'export { readFile } from "node:fs/promises";'],
  ["server/apply", 'export * from "fs";'],
  ["server/apply", "import { connect } from 'net';"],
  ["server/apply", 'import "node:dns";'],
  ["server/apply", 'import fs = require("fs");'],
  ["peer", 'void import("node:child_process");'],
  ["peer", "void import(`node:fs`);"],
  ["peer", 'require("fs");'],
  ["peer", 'import { setTimeout } from "node:timers/promises";'],
  ["peer", 'import pino from "pino";'],
  ["peer", 'import { NodeDisk } from "../platform/node/disk.ts";'],
  ["platform/virtual", "setImmediate(() => {});"],
  ["discovery", "const later = setTimeout;"],
  ["discovery", "globalThis.setTimeout(() => {});"],
  ["discovery", "AbortSignal.timeout(1);"],
  ["discovery", "void fetch(url);"],
  ["storage/wal", "process.hrtime.bigint();"],
  ["storage/wal", "performance.now();"],
  ["storage/wal", "console.log();"],
  ["mvcc", "export async function run() {}"],
  ["mvcc", "await 1;"],
  ["mvcc", "for await (const each of []);"],
  ["lease", "void Promise.resolve();"],
  ["lease", "queueMicrotask(() => {});"],
  ["raft", 'import { store } from "../mvcc/store.ts";'],
  ["raft", "void import('../mvcc/store.ts');"],
  ["raft", 'type Store = import("../mvcc/store.ts").Store;'],
  ["raft", 'import "./raft.test.ts";'],
  ["raft", 'import "../../test/support/member.ts";'],
  ["backup/follow", 'import "../../offline/inspect/live-rows.ts";'],
  ["undeclared", "export {};"],
];

const accepted: readonly Case[] = [
  ["base", 'import { Temporal } from "temporal-polyfill"; Temporal.Instant.from(text);'],
  ["raft", "new Date(0); Date.parse(text); Math.floor(1.5); for (const each of []);"],
  ["raft", '// Date.now()\nconst text = "setTimeout(";'],
  ["raft", "export function run(process: () => void) { process(); }"],
  ["server", 'import { createHash } from "node:crypto"; import type { Socket } from "node:net";'],
  ["server", "export async function run(clock: Clock) { await clock.setTimeout(1); }"],
  ["platform/node", 'import "node:fs"; Date.now(); new Date();'],
];

const project = mkdtempSync(join(tmpdir(), "quorate-layers-test-"));
const cases = [...rejected, ...accepted];
const fileOf = (each: Case): string => `${each[0]}/case-${cases.indexOf(each)}.ts`;
const isReported = (each: Case): boolean => problems.some((line) => line.startsWith(`${fileOf(each)}:`));
let problems: string[] = [];
let status: number | null = null;

function write(file: string, code: string): void {
  const path = join(project, "src", file);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${code}\nexport {};\n`);
}

beforeAll(() => {
  for (const each of cases) write(fileOf(each), each[1]);
  write("alarm/a.ts", 'import type { B } from "./b.ts";');
  write("alarm/b.ts", 'import "./a.ts";');
  const script = join(import.meta.dirname, "../../scripts/check-layers.ts");
  const result = spawnSync(process.execPath, [script, project], { encoding: "utf8" });
  problems = result.stderr.split("\n");
  status = result.status;
});
afterAll(() => rmSync(project, { recursive: true }));

test("reports each violation and fails", () => {
  expect(rejected.filter((each) => !isReported(each))).toEqual([]);
  expect(status).toBe(1);
});

test("accepts code that only resembles a violation", () => {
  expect(accepted.filter(isReported)).toEqual([]);
});

test("reports an import cycle", () => {
  expect(problems).toContain("import cycle: alarm/a.ts -> alarm/b.ts -> alarm/a.ts");
});
