/**
 * npm run soak: runs a mixed load against real processes for a long time to detect leaks.
 *
 * docs/internals/testing.md describes the load and the checks. Prints a row of samples per interval and process, and finally
 * each figure's growth. Exits with 1 if a check fails.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { uncrossed } from "../../sim/age/age.ts";
import { OldCounters } from "../../sim/age/old-counters.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { Permission_Type } from "../../src/wire/gen/authpb/auth.ts";
import type { OptionsOf } from "../scenarios.ts";
import { UsageError } from "../usage-error.ts";
import { age, oldCountersMax } from "./age.ts";
import { makeChain } from "./certificates.ts";
import { clientFactory } from "./client.ts";
import { deploy } from "./deployment.ts";
import { type Action, attributeElections } from "./elections.ts";
import { SoakLoad } from "./load.ts";
import type { SoakProcess } from "./process.ts";
import { Operator } from "./operator.ts";
import { checkGrowth, checkLiveMemory, printHeader, printRow, type Row } from "./report.ts";

const timeoutMs = 120_000;
/** A killed member stays down for up to this long. */
const downMsMax = 10_000;
const dataBytesMin = 100e6;

/** At least twice what a member caches. */
function dataBytesFor(limitMiB: number): number {
  const { pageCacheBytes, rowCacheBytes, stagedBytes } = memoryBudget(limitMiB * 2 ** 20);
  return Math.max(dataBytesMin, 2 * (pageCacheBytes + rowCacheBytes + stagedBytes));
}

/** Adds the user `soak` with permissions under /soak/, and enables authentication. */
async function enableAuth(client: Client): Promise<void> {
  const call = <Request, Response>(
    method: Parameters<typeof client.call<Request, Response>>[0],
    fields: Partial<Request>,
  ) => client.call(method, fields, { timeoutMs });
  await call(methods.roleAdd, { name: "soak" });
  const perm = { permType: Permission_Type.READWRITE, key: Buffer.from("/soak/"), rangeEnd: Buffer.from("/soak0") };
  await call(methods.roleGrantPermission, { name: "soak", perm });
  for (const name of ["root", "soak"]) {
    await call(methods.userAdd, { name, password: "soak" });
    await call(methods.userGrantRole, { user: name, role: name });
  }
  await call(methods.authEnable, {});
}

async function sampleUntilEnd(
  options: OptionsOf<"soak">,
  processes: readonly SoakProcess[],
  load: SoakLoad,
  operator: Operator,
): Promise<Row[]> {
  const runSeconds = options.minutes * 60;
  const intervalSeconds = options.interval ?? Math.min(15, runSeconds / 36);
  const killEverySeconds = options["kill-every"] ?? Infinity;
  const started = performance.now();
  const elapsedSeconds = (): number => (performance.now() - started) / 1000;
  const sample = () => Promise.all(processes.map((each) => each.sample()));
  const rows: Row[] = [];
  let previous = await sample();
  let kills = 0;
  printHeader();
  while (elapsedSeconds() < runSeconds) {
    const interval = pause(intervalSeconds * 1000);
    if (elapsedSeconds() >= (kills + 1) * killEverySeconds) {
      kills++;
      await pause(Math.random() * intervalSeconds * 500);
      await operator.killOne(Math.random() * downMsMax);
    }
    await interval;
    const samples = await sample();
    const measured = load.take();
    const spent = samples.reduce((sum, { cpuSeconds }, number) => sum + cpuSeconds - previous[number].cpuSeconds, 0);
    previous = samples;
    const cpuMicros = (spent * 1e6) / Math.max(1, measured.operations);
    const row = { hours: elapsedSeconds() / 3600, load: measured, processes: samples, cpuMicros };
    rows.push(row);
    printRow(row, processes);
  }
  if (kills > 0) console.log(`${kills} kills`);
  return rows;
}

/** @returns whether every process stayed within the limit. */
function checkPeaks(processes: readonly SoakProcess[], limitMiB: number): boolean {
  const peaksMiB = processes.map(({ peakBytes }) => Math.ceil(peakBytes / 2 ** 20));
  console.log(`peak memory without file mappings: ${peaksMiB.join(", ")} MiB`);
  return peaksMiB.every((peakMiB) => peakMiB <= limitMiB);
}

/** @returns whether every election has a cause. */
function checkElections(members: readonly SoakProcess[], actions: readonly Action[]): boolean {
  const texts = new Map(members.map(({ name, logFile }) => [name, readFileSync(logFile, "utf8")]));
  const elections = attributeElections(texts, actions);
  for (const { term, atMs, winner = "no winner", cause } of elections) {
    console.log(`term ${term} at ${new Date(atMs).toISOString()}: ${winner}, ${cause?.description ?? "NO CAUSE"}`);
  }
  return elections.length > 0 && elections.every(({ cause }) => cause !== undefined);
}

/** @returns whether all members have the same keys and history. */
async function checkHashes(roots: readonly Client[]): Promise<boolean> {
  // A linearizable read waits until its member has applied the last compaction.
  const read = await Promise.all(
    roots.map((root) => root.call(methods.range, { key: Buffer.from("/") }, { timeoutMs })),
  );
  const revision = read.map(({ header }) => header?.revision ?? 0n).reduce((one, other) => (one < other ? one : other));
  const hashes = await Promise.all(roots.map((root) => root.call(methods.hashKv, { revision }, { timeoutMs })));
  console.log(`HashKV at revision ${revision}: ${hashes.map(({ hash }) => hash).join(", ")}`);
  return hashes.every(({ hash }) => hash === hashes[0].hash);
}

/** @returns whether the first member, the proxy and the clients have crossed the boundaries of {@link age}. */
async function checkBoundaries(root: Client, { processes }: Row, clients: OldCounters): Promise<boolean> {
  const { header, raftAppliedIndex } = await root.call(methods.status, {}, { timeoutMs });
  const { requestSequence, monotonicMs } = processes[0];
  const streamId = Math.min(clients.reached.streamId, processes[processes.length - 1].streamId);
  const stored = { revision: Number(header?.revision ?? 0n), index: Number(raftAppliedIndex) };
  const reached = { ...stored, requestSequence, streamId, monotonicMs: Math.floor(monotonicMs) };
  const missing = uncrossed(age, reached);
  console.log(`reached ${JSON.stringify(reached)}; boundaries not crossed: ${missing.join(", ") || "none"}`);
  return missing.length === 0;
}

function verifyBackup(options: OptionsOf<"soak">): boolean {
  const args = [join(options.root, "bin", "quorate"), "backup", "verify", "backup"];
  return spawnSync(process.execPath, args, { cwd: options.work, stdio: ["ignore", "inherit", "inherit"] }).status === 0;
}

export async function soak(options: OptionsOf<"soak">): Promise<Row[]> {
  if (options["kill-every"] !== undefined && options.members < 3)
    throw new UsageError("--kill-every needs --members 3");
  const tls = options.tls ? makeChain(options.work) : undefined;
  const connect = clientFactory(tls);
  const connectAs = async (endpoints: readonly string[], user: string): Promise<Client> => {
    const client = connect(endpoints, options["no-auth"] ? undefined : user);
    await client.authenticate(timeoutMs).catch((error: unknown) => {
      client.close();
      throw error;
    });
    return client;
  };
  const bootstrap = { atMs: Date.now(), description: "bootstrap" };
  const { members, proxy } = await deploy(options, tls);
  const processes = [...members, proxy];
  const counters = new OldCounters();
  counters.install(age, oldCountersMax);
  const endpoints = members.map(({ url }) => url);
  const first = connect(endpoints);
  if (!options["no-auth"]) await enableAuth(first);
  first.close();
  const routes = [endpoints, endpoints, endpoints, [proxy.url]];
  const users = await Promise.all(routes.map((route) => connectAs(route, "soak")));
  let sessions = 0;
  const connectUser = () => connectAs([processes[sessions++ % processes.length].url], "soak");
  const roots = await Promise.all(members.map(({ url }) => connectAs([url], "root")));
  const load = new SoakLoad({ users, connect: connectUser }, options.rate, dataBytesFor(options["memory-limit"]));
  await load.fill(roots[0]);
  const operated = members.map((member, number) => ({ member, client: roots[number] }));
  const operator = new Operator(operated, load, { runSeconds: options.minutes * 60, hasAuth: !options["no-auth"] });
  load.start();
  operator.start();
  const rows = await sampleUntilEnd(options, processes, load, operator);
  operator.stop();
  await load.stop();
  const violations = checkGrowth(rows, processes, {
    anonymousMiBPerHour: options["heap-limit"],
    descriptorsPerHour: options["descriptor-limit"],
    latencyRatio: options["latency-limit"],
  });
  for (const [text, times] of load.failures) console.log(`  ${times} × ${text}`);
  violations.push(...load.broken.map((kind) => `${kind} fails`));
  violations.push(...checkLiveMemory(rows, processes));
  if (!checkPeaks(processes, options["memory-limit"])) violations.push("the memory limit");
  if (!checkElections(members, [bootstrap, ...operator.actions])) violations.push("an election without a cause");
  if (!(await checkHashes(roots))) violations.push("HashKV");
  if (!(await checkBoundaries(roots[0], rows[rows.length - 1], counters)))
    violations.push("a boundary was not crossed");
  for (const client of [...users, ...roots]) client.close();
  await proxy.stop();
  const codes = await Promise.all(members.map((member) => member.stop()));
  if (codes.some((code) => code !== 0)) violations.push("a member's exit code");
  if (options.backup && !verifyBackup(options)) violations.push("the backup");
  console.log(violations.length === 0 ? "soak: no growth detected" : `soak: FAILED: ${violations.join(", ")}`);
  if (violations.length > 0) process.exitCode = 1;
  return rows;
}
