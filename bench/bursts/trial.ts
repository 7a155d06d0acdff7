/** Writes a plan's database, and runs the plan on one server. */
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { RunningCluster } from "../cluster.ts";
import { Generator } from "../kubernetes/generator.ts";
import { type Contender, RunningServer, type TlsFiles } from "../servers.ts";
import type { Evidence } from "./expected-failures.ts";
import { Meter } from "./meter.ts";
import type { Plan } from "./plan.ts";
import { haproxyVersion, hasUnreadResponses, startProxy } from "./proxy.ts";
import type { Outcome, ServerName } from "./verdict.ts";

export interface Setup {
  readonly plan: Plan;
  readonly servers: Readonly<Record<Contender["name"], Contender & { etcdutl: string }>>;
  readonly baseline: Contender | undefined;
  readonly generator: string;
  readonly tls: TlsFiles | undefined;
  /** Holds the data directories. The caller removes it. */
  readonly folder: string;
  readonly logs: string;
}

export interface Trial {
  run(): Promise<Outcome>;
  stop(): Promise<void>;
}

type CallResults = Omit<Outcome, "peakMiB" | "cpuSeconds" | keyof Evidence>;

/** Tolerates a busy machine. It also sets the servers' request timeout, to 15 s. */
const electionTimeoutMs = 5_000;

/** @returns the path of the database file. */
export async function writeDatabase({ plan, servers, generator: executable, folder, logs }: Setup): Promise<string> {
  const writer = servers[plan.writer];
  const flags = ["--unsafe-no-fsync", "--heartbeat-interval=20", "--election-timeout=200"];
  const logFile = join(logs, `${plan.seed}-writer.log`);
  const server = await RunningServer.start({ ...writer, args: [...writer.args, ...flags], logFile }, folder);
  const generator = new Generator(executable, server.ports, undefined, { plan });
  try {
    await generator.step("fill");
  } finally {
    generator.stop();
    await server.stop({ keep: true });
  }
  return join(server.folder, "data", "member", "snap", "db");
}

export async function startTrial(setup: Setup, name: ServerName, database: string): Promise<Trial> {
  const { plan, servers, tls } = setup;
  const server = limitedServer(setup, name);
  for (const file of logFilesOf(setup, name)) rmSync(file);
  const meter = new Meter();
  const contender: Contender = {
    ...server,
    args: [
      ...server.args,
      `--election-timeout=${electionTimeoutMs}`,
      ...(plan.background === "snapshot catch-up" ? shortLogFlags(plan) : []),
    ],
    logFile: join(setup.logs, `${plan.seed}-${name}-{member}.log`),
    onSpawned: meter.add,
  };
  const listeners = { tls, isMutual: plan.hasTls, isSplit: false };
  const source = { database, etcdutl: servers[plan.writer].etcdutl };
  try {
    const cluster = await RunningCluster.start(contender, setup.folder, plan.members, listeners, source);
    return {
      run: () => measure(setup, name, cluster, meter),
      stop: () => cluster.stop("SIGKILL").finally(() => meter.stop()),
    };
  } catch (error) {
    meter.stop();
    throw error;
  }
}

function logFilesOf({ plan, logs }: Setup, name: ServerName): string[] {
  return readdirSync(logs)
    .filter((file) => file.startsWith(`${plan.seed}-${name}-`))
    .map((file) => join(logs, file));
}

function evidenceOf(setup: Setup, name: ServerName, memberPorts: readonly number[]): Evidence {
  const evictions = logFilesOf(setup, name).flatMap((file) => {
    const lines = readFileSync(file, "utf8").matchAll(/"msg":"evicted a client[^"]*","reason":"([^"]+)"/g);
    return Array.from(lines, ([, reason]) => `${file.endsWith("-proxy.log") ? "proxy" : "member"}: ${reason}`);
  });
  return {
    evictions: [...new Set(evictions)],
    haproxyVersion: setup.plan.route.proxy === "haproxy" ? haproxyVersion() : undefined,
    hasUnreadResponses: hasUnreadResponses(memberPorts),
  };
}

function limitedServer({ plan, servers, baseline }: Setup, name: ServerName): Contender {
  const env = { GOMEMLIMIT: plan.limitMiB === undefined ? undefined : `${plan.limitMiB}MiB` };
  return { ...(name === "baseline" ? baseline! : servers[name]), env };
}

/** The leader discards the start of the backlog from its Raft log. */
function shortLogFlags({ backlog }: Plan): string[] {
  const entries = Math.ceil(backlog.count / 3);
  return [`--snapshot-count=${entries}`, `--snapshot-catchup-entries=${entries}`];
}

async function measure(setup: Setup, name: ServerName, cluster: RunningCluster, meter: Meter): Promise<Outcome> {
  const { plan } = setup;
  await cluster.findLeader();
  const last = plan.members - 1;
  const isCatchUp = plan.background.endsWith("catch-up");
  const ports = isCatchUp ? cluster.ports.slice(0, last) : cluster.ports;
  const logFile = join(setup.logs, `${plan.seed}-${name}-proxy.log`);
  const proxyOptions = { ...setup, contender: limitedServer(setup, name), memberPorts: ports, logFile };
  const proxy = plan.route.proxy && (await startProxy(plan.route.proxy, proxyOptions));
  if (plan.route.proxy === "grpc-proxy") proxy?.processes.forEach(meter.add);
  const proxyEndpoints = proxy?.ports.map((port) => `http://127.0.0.1:${port}`);
  const generator = new Generator(setup.generator, ports, setup.tls, { plan, proxyEndpoints });
  try {
    let restart = isCatchUp ? await cluster.stopMember(last) : undefined;
    await generator.step("backlog");
    await generator.step("connect");
    if (plan.background === "restart") {
      restart = await cluster.stopMember(last);
      await generator.step("disconnected");
    }
    const before = meter.read();
    // A member is healthy when it serves a linearizable read, so the restart includes its catch-up.
    const burst = Promise.all([generator.step("burst") as Promise<CallResults>, restart?.()]);
    const finished = await Promise.race([burst, meter.crash()]);
    if (finished === undefined || cluster.hasCrashed) throw new Error("a member exited; --logs keeps its server log");
    if (proxy?.hasExited() === true) throw new Error("the proxy exited; --logs keeps its log");
    const { peakMiB, cpuSeconds } = meter.read();
    return { ...finished[0], ...evidenceOf(setup, name, ports), peakMiB, cpuSeconds: cpuSeconds - before.cpuSeconds };
  } finally {
    generator.stop();
    await proxy?.kill();
  }
}
