/**
 * npm run soak: runs a mixed load against real processes for a long time to detect leaks.
 *
 *     npm run soak -- --minutes N [--members 1|3] [--folder DIR] [--interval SECONDS] [--rate OPERATIONS] [--tls]
 *                     [--backup] [--kill-every SECONDS] [--memory-limit MiB] [--logs DIR] [--no-auth]
 *                     [--heap-limit MB] [--descriptor-limit N] [--latency-limit RATIO]
 *
 * The load has puts, guarded updates, reads, lists, deletes, watches, leases, short-lived connections and tokens,
 * compactions, defragmentations, snapshots, scrapes and, with three members, leadership transfers. `--tls` is mutual TLS
 * on both ports, `--backup` enables continuous backup, and `--logs` keeps the members' logs. Prints a row of samples per
 * interval, and finally each figure's growth per hour: a least-squares fit over the last two thirds of the run. Exits with 1
 * if memory, descriptors or latency grow significantly faster than their limits, if too many operations failed, if a member
 * exited or exceeded `--memory-limit`, if an election has no cause, if the members' data differs, or if the backup does not verify.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import { Client } from "../../src/client/tools/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { Permission_Type } from "../../src/wire/gen/authpb/auth.ts";
import { freePorts } from "../../test/support/process.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate, type TlsFiles } from "../servers.ts";
import { UsageError } from "../usage-error.ts";
import { type Action, attributeElections } from "./elections.ts";
import { SoakLoad } from "./load.ts";
import { SoakMember } from "./member.ts";
import { Operator } from "./operator.ts";
import { checkGrowth, printHeader, printRow, type Row } from "./report.ts";

const timeoutMs = 120_000;
/** A killed member stays down for up to this long. */
const downMsMax = 10_000;

async function startMembers(options: OptionsOf<"soak">, tls: TlsFiles | undefined): Promise<SoakMember[]> {
  const { work, logs = work } = options;
  mkdirSync(logs, { recursive: true });
  const names = Array.from({ length: options.members }, (_, number) => `m${number}`);
  const ports = await freePorts(2 * names.length);
  const peerUrl = (number: number): string =>
    `${tls === undefined ? "http" : "https"}://127.0.0.1:${ports[2 * number + 1]}`;
  const initialCluster = names.map((name, number) => `${name}=${peerUrl(number)}`).join(",");
  const flags = ["--bcrypt-cost=4", "--snapshot-count=5000", "--auth-token-ttl=60"];
  if (options["memory-limit"] !== undefined) flags.push(`--quorate-memory-limit=${options["memory-limit"]}MiB`);
  if (options.backup) {
    flags.push(
      `--quorate-backup-url=${join(work, "backup")}`,
      "--quorate-backup-base-interval=10m",
      "--quorate-backup-retention=3",
    );
  }
  return names.map((name, number) => {
    const files = { folder: join(work, name), logFile: join(logs, `${name}.log`) };
    rmSync(files.logFile, { force: true });
    const config = { name, ...files, port: ports[2 * number], peerUrl: peerUrl(number), initialCluster, tls };
    return new SoakMember(options.root, config, flags);
  });
}

function connect(endpoints: readonly string[], tls: TlsFiles | undefined, user?: string): Client {
  const log = createStderrLogger("fatal");
  const { network, clock, random } = createNodePlatform({ log });
  return new Client({
    network,
    clock,
    random,
    log,
    endpoints,
    dialTimeoutMs: 30_000,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
    security: tls === undefined ? undefined : { caFile: tls.cert, certFile: tls.cert, keyFile: tls.key },
    credentials: user === undefined ? undefined : { user, password: "soak" },
  });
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
  members: readonly SoakMember[],
  load: SoakLoad,
  operator: Operator,
): Promise<Row[]> {
  const runSeconds = options.minutes * 60;
  /** Gives at least twelve samples, of which the last two thirds are evaluated. */
  const intervalSeconds = options.interval ?? Math.min(15, runSeconds / 12);
  const killEverySeconds = options["kill-every"] ?? Infinity;
  const started = performance.now();
  const elapsedSeconds = (): number => (performance.now() - started) / 1000;
  const sample = () => Promise.all(members.map((member) => member.sample()));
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
    const row = { hours: elapsedSeconds() / 3600, load: measured, members: samples, cpuMicros };
    rows.push(row);
    printRow(row, members);
  }
  if (kills > 0) console.log(`${kills} kills`);
  return rows;
}

/** @returns whether every member stayed within the limit. */
function checkPeaks(members: readonly SoakMember[], limitMiB = Infinity): boolean {
  const peaksMiB = members.map(({ peakBytes }) => Math.ceil(peakBytes / 2 ** 20));
  console.log(`peak memory without file mappings: ${peaksMiB.join(", ")} MiB`);
  return peaksMiB.every((peakMiB) => peakMiB <= limitMiB);
}

/** @returns whether every election has a cause. */
function checkElections(members: readonly SoakMember[], actions: readonly Action[]): boolean {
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

function verifyBackup(options: OptionsOf<"soak">): boolean {
  const args = [join(options.root, "bin", "quorate"), "backup", "verify", "backup"];
  return spawnSync(process.execPath, args, { cwd: options.work, stdio: ["ignore", "inherit", "inherit"] }).status === 0;
}

export async function soak(options: OptionsOf<"soak">): Promise<void> {
  if (options["kill-every"] !== undefined && options.members < 3)
    throw new UsageError("--kill-every needs --members 3");
  const tls = options.tls ? makeCertificate(options.work) : undefined;
  const connectAs = async (endpoints: readonly string[], user: string): Promise<Client> => {
    const client = connect(endpoints, tls, options["no-auth"] ? undefined : user);
    await client.authenticate(timeoutMs);
    return client;
  };
  const bootstrap = { atMs: Date.now(), description: "bootstrap" };
  const members = await startMembers(options, tls);
  const endpoints = members.map(({ url }) => url);
  const first = connect(endpoints, tls);
  await first.call(methods.status, {}, { timeoutMs });
  if (!options["no-auth"]) await enableAuth(first);
  first.close();
  const users = await Promise.all(Array.from({ length: 4 }, () => connectAs(endpoints, "soak")));
  const roots = await Promise.all(members.map(({ url }) => connectAs([url], "root")));
  const load = new SoakLoad({ users, connect: () => connectAs(endpoints, "soak") }, options.rate);
  const operated = members.map((member, number) => ({ member, client: roots[number] }));
  const operator = new Operator(operated, load, { runSeconds: options.minutes * 60, hasAuth: !options["no-auth"] });
  load.start();
  operator.start();
  const rows = await sampleUntilEnd(options, members, load, operator);
  operator.stop();
  await load.stop();
  const violations = checkGrowth(rows, members, {
    heapMiBPerHour: options["heap-limit"],
    descriptorsPerHour: options["descriptor-limit"],
    latencyRatio: options["latency-limit"],
  });
  for (const [text, times] of load.failures) console.log(`  ${times} × ${text}`);
  if (!checkPeaks(members, options["memory-limit"])) violations.push("the memory limit");
  if (!checkElections(members, [bootstrap, ...operator.actions])) violations.push("an election without a cause");
  if (!(await checkHashes(roots))) violations.push("HashKV");
  for (const client of [...users, ...roots]) client.close();
  const codes = await Promise.all(members.map((member) => member.stop()));
  if (codes.some((code) => code !== 0)) violations.push("a member's exit code");
  if (options.backup && !verifyBackup(options)) violations.push("the backup");
  console.log(violations.length === 0 ? "soak: no growth detected" : `soak: FAILED: ${violations.join(", ")}`);
  if (violations.length > 0) process.exitCode = 1;
}
