/**
 * `quorate local-cluster`: a test cluster on this machine. Each member is a separate `etcd` process with ordinary
 * flags.
 *
 *     member i of n    client port = base + 10 (i - 1)    peer port = client port + 1    data in <folder>/m<i>
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { terminalText } from "../../base/terminal-text.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { commandOf } from "../../platform/node/own-program.ts";
import { sleep } from "../../platform/sleep.ts";
import { type Command, type Invocation, type Program, takesNoArguments } from "../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../shared/failure.ts";
import type { FlagSet, FlagSpec } from "../shared/flags.ts";
import { httpGet } from "../shared/http-get.ts";
import { runCommandLine } from "../shared/run-program.ts";
import { firstPortInUse, freePortOffset } from "./free-ports.ts";
import { wantsJson } from "./output-format.ts";

const portStep = 10;
const defaultBasePort = 2379;
/** Keeps the other members' ports within the valid range. */
const basePortMax = 65_000;
/** How long to wait until all members are healthy. */
const readyTimeoutMs = 60_000;
const readyPollMs = 100;
/** The timeout of one health check; another program may hold the port and not respond. */
const healthTimeoutMs = 2_000;

export interface Options {
  readonly members: number;
  /** Undefined: {@link defaultBasePort}, shifted until all members' ports are free. */
  readonly basePort?: number;
  readonly dataDir?: string;
  readonly console?: { readonly allowsWrites: boolean };
}

interface LocalMember {
  readonly name: string;
  readonly endpoint: string;
  readonly peerUrl: string;
  readonly folder: string;
  readonly logPath: string;
}

const flagSpecs: readonly FlagSpec[] = [
  { name: "members", type: "unsigned", initial: 3n, usage: "number of members: 1, 3 or 5", choices: ["1", "3", "5"] },
  { name: "base-port", type: "unsigned", initial: 0n, usage: "client port of the first member" },
  {
    name: "data-dir",
    type: "string",
    initial: "",
    usage: "directory in which to retain the data; by default the data is removed on exit",
    completes: "directory",
  },
  { name: "console", type: "bool", initial: false, usage: "also serve the web console, and print its URL" },
  { name: "allow-writes", type: "bool", initial: false, usage: "allow the console to change keys" },
];

/** @param program - a getter, because this command is itself part of the program whose console it runs. */
export function createLocalClusterCommand(program: () => Program): Command {
  return {
    name: "local-cluster",
    summary: "Runs a test cluster on this machine",
    description:
      "Runs each member as a process until Ctrl-C. The members' client ports start at --base-port, in steps of " +
      `${portStep}. The default is ${defaultBasePort}, or 12379, 22379 and so on if those ports are in use.\n\n` +
      "With -w json, one line describes the cluster when it is ready, and with --console a second line has its URL.",
    example: "quorate local-cluster --console\nquorate local-cluster --members 1 --data-dir ./cluster -w json",
    exitCodes: { 1: "A port is in use, or the cluster did not start." },
    isOffline: true,
    flags: flagSpecs,
    checkArguments: takesNoArguments,
    run: (invocation) => runLocalCluster(optionsOf(invocation.flags), invocation, program()),
  };
}

/** @throws {CommandFailure} that names the invalid flag. */
export function optionsOf(flags: FlagSet): Options {
  const members = Number(flags.integer("members"));
  if (![1, 3, 5].includes(members)) throw badArguments(`--members must be 1, 3 or 5, not ${members}`);
  const basePort = Number(flags.integer("base-port"));
  if (flags.changed("base-port") && (basePort < 1 || basePort > basePortMax))
    throw badArguments(`--base-port must be a port up to ${basePortMax}, not ${basePort}`);
  const allowsWrites = flags.bool("allow-writes");
  if (allowsWrites && !flags.bool("console")) throw badArguments("--allow-writes requires --console");
  return {
    members,
    ...(flags.changed("base-port") && { basePort }),
    ...(flags.changed("data-dir") && { dataDir: flags.text("data-dir") }),
    ...(flags.bool("console") && { console: { allowsWrites } }),
  };
}

/** The `etcd` flags of one member. */
export function memberFlags(member: LocalMember, all: readonly LocalMember[]): string[] {
  return [
    `--name=${member.name}`,
    `--data-dir=${join(member.folder, "data")}`,
    `--listen-client-urls=${member.endpoint}`,
    `--advertise-client-urls=${member.endpoint}`,
    `--listen-peer-urls=${member.peerUrl}`,
    `--initial-advertise-peer-urls=${member.peerUrl}`,
    `--initial-cluster=${all.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")}`,
    "--initial-cluster-token=local-cluster",
  ];
}

/** @param folder - holds the data of all members. */
export function planMembers(count: number, basePort: number, folder: string): LocalMember[] {
  return Array.from({ length: count }, (_, index) => {
    const name = `m${index + 1}`;
    const port = basePort + portStep * index;
    return {
      name,
      endpoint: `http://127.0.0.1:${port}`,
      peerUrl: `http://127.0.0.1:${port + 1}`,
      folder: join(folder, name),
      logPath: join(folder, name, "etcd.log"),
    };
  });
}

/** @throws {Error} naming a port that is in use. */
async function findBasePort(count: number, requested: number | undefined): Promise<number> {
  const first = requested ?? defaultBasePort;
  const ports = Array.from({ length: count }, (_, index) => first + portStep * index).flatMap((port) => [
    port,
    port + 1,
  ]);
  if (requested === undefined) return first + (await freePortOffset(ports));
  const taken = await firstPortInUse(ports);
  if (taken === undefined) return first;
  throw new Error(`port ${taken} is in use; choose another with --base-port, or omit it to use free ports`);
}

/** Resolves when all members have exited. @throws {Error} if the ports are in use or the cluster does not start. */
async function runLocalCluster(options: Options, { flags, terminal }: Invocation, program: Program): Promise<void> {
  const { members: count, basePort: requested, dataDir } = options;
  const basePort = await findBasePort(count, requested);
  // Ignore a closed stdout or stderr: this process must stay alive to stop the members.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
  const folder = dataDir ?? mkdtempSync(join(tmpdir(), "quorate-local-"));
  const members = planMembers(count, basePort, folder);
  const running = new Map<LocalMember, ChildProcess>();
  const exits: Promise<unknown>[] = [];
  let isStopping = false;
  const stop = (): void => {
    if (isStopping) return;
    isStopping = true;
    for (const child of running.values()) child.kill("SIGTERM");
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, stop);
  for (const member of members) {
    const child = start(member, members);
    running.set(member, child);
    exits.push(new Promise((resolve) => child.once("exit", resolve)));
    child.once("exit", (code) => {
      if (isStopping) return;
      process.stderr.write(
        terminalText(`quorate: ${member.name} exited with code ${code}; its log is ${member.logPath}\n`),
      );
    });
  }
  const isReady = await waitUntilReady(members, running, () => isStopping);
  if (!isReady && !isStopping) {
    stop();
    await Promise.all(exits);
    throw new Error(`the cluster did not start; the server logs are in ${folder}`);
  }
  let exitCode: number = ExitCode.Success;
  if (isReady) process.stdout.write(terminalText(wantsJson(flags) ? clusterJson(members) : clusterText(members)));
  if (options.console !== undefined && !isStopping) {
    const args = [`--endpoints=${endpointsOf(members)}`, `--allow-writes=${options.console.allowsWrites}`];
    const format = `--write-out=${flags.text("write-out")}`;
    // Runs until a signal stops it. The ETCDCTL_* variables describe another cluster.
    exitCode = await runCommandLine(program, ["console", ...args, format], { ...terminal, environment: {} });
    stop();
  }
  await Promise.all(exits);
  // If the members exited by themselves, their logs are needed.
  if (isStopping && dataDir === undefined) rmSync(folder, { recursive: true, force: true });
  if (exitCode !== ExitCode.Success) throw new CommandFailure(exitCode, undefined);
}

function endpointsOf(members: readonly LocalMember[]): string {
  return members.map(({ endpoint }) => endpoint).join(",");
}

function clusterText(members: readonly LocalMember[]): string {
  const variable = `export ETCDCTL_ENDPOINTS=${endpointsOf(members)}`;
  return `${members.map(describe).join("\n")}\n\n${variable}\n\nCtrl-C stops all members.\n`;
}

function clusterJson(all: readonly LocalMember[]): string {
  const members = all.map(({ name, endpoint, peerUrl, logPath }) => ({ name, endpoint, peerUrl, logPath }));
  return `${JSON.stringify({ endpoints: all.map(({ endpoint }) => endpoint), members })}\n`;
}

function describe({ name, endpoint, logPath }: LocalMember): string {
  return `${name}  ${endpoint}  log: ${logPath}`;
}

function start(member: LocalMember, all: readonly LocalMember[]): ChildProcess {
  mkdirSync(member.folder, { recursive: true, mode: 0o700 });
  const program = commandOf("etcd");
  const log = openSync(member.logPath, "a", 0o600);
  try {
    // A separate process group: Ctrl-C reaches only this process, which then stops the members gracefully.
    return spawn(program.file, [...program.args, ...memberFlags(member, all)], {
      stdio: ["ignore", log, log],
      // On Windows a detached member would outlive the closed console.
      detached: process.platform !== "win32",
    });
  } finally {
    closeSync(log);
  }
}

/** Polls until all members are healthy. False if a member exits, the timeout expires, or the cluster is being stopped. */
async function waitUntilReady(
  members: readonly LocalMember[],
  running: ReadonlyMap<LocalMember, ChildProcess>,
  isStopping: () => boolean,
): Promise<boolean> {
  const { clock } = createNodePlatform({ log: createStderrLogger("fatal") });
  const deadlineMs = clock.monotonic() + readyTimeoutMs;
  while (clock.monotonic() < deadlineMs) {
    if (isStopping() || [...running.values()].some((child) => child.exitCode !== null)) return false;
    const results = await Promise.all(members.map(isHealthy));
    if (results.every(Boolean)) return true;
    await sleep(clock, readyPollMs);
  }
  return false;
}

async function isHealthy({ endpoint }: LocalMember): Promise<boolean> {
  try {
    return (await httpGet(endpoint, "/health", { timeoutMs: healthTimeoutMs })).head.status === 200;
  } catch {
    // The member is not listening yet, or another program holds the port.
    return false;
  }
}
