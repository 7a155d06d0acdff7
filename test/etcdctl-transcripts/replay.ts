/** Replays a transcript: starts its servers, runs its commands in order, and records their output. */
import { spawn, type ChildProcess } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program as etcdctl } from "../../src/cli/etcdctl/program.ts";
import { program as etcdutl } from "../../src/cli/etcdutl/program.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/process.ts";
import { Aliases } from "./aliases.ts";
import type { Observed, Scene, ServerPlan, Step, Transcript } from "./transcript.ts";

export interface Programs {
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: string;
  /** Runs `etcdctl snapshot status` and `etcdctl snapshot restore`, which upstream removed in 3.6. */
  readonly etcdctl35?: string;
  /** Added to the scene's flags. */
  readonly serverFlags?: readonly string[];
  /** Run etcdctl and etcdutl in this process where possible, because starting processes dominates the run time. */
  readonly inProcess?: boolean;
}

/** A step with its result in this run; `variables` are the values captured so far. */
export interface PlayedStep {
  readonly step: Step;
  readonly observed: Observed;
  readonly variables: ReadonlyMap<string, string>;
}

/** The timeout for a server or a command. Even a slow machine needs far less. */
const timeoutMs = 30_000;

/** @param shouldPlay - returns false to skip a step. */
export async function replay(
  { scene, steps }: Transcript,
  programs: Programs,
  shouldPlay: (step: Step) => boolean,
): Promise<PlayedStep[]> {
  const player = new Player(scene, programs);
  const played: PlayedStep[] = [];
  try {
    await player.startServers();
    for (const step of steps) {
      if (!shouldPlay(step)) continue;
      const observed = await player.play(step);
      played.push({ step, observed, variables: new Map(player.variables) });
    }
  } finally {
    await player.close();
  }
  return played;
}

class Player {
  readonly variables = new Map<string, string>();
  readonly #scene: Scene;
  readonly #programs: Programs;
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-transcript-"));
  readonly #work = join(this.#folder, "work");
  readonly #servers = new Map<string, ChildProcess>();
  readonly #running = new Map<string, RunningCommand>();
  readonly #aliases = new Aliases();

  constructor(scene: Scene, programs: Programs) {
    this.#scene = scene;
    this.#programs = programs;
    mkdirSync(this.#work);
    for (const [name, value] of Object.entries(scene.member_ids)) this.variables.set(name, value);
  }

  async startServers(): Promise<void> {
    const { servers } = this.#scene;
    const members = servers.filter(({ cluster }) => cluster?.includes(",") === true);
    if (members.length > 0) await this.#startCluster(members);
    for (const plan of servers) if (!members.includes(plan)) await this.#startSingle(plan);
  }

  async play(step: Step): Promise<Observed> {
    switch (step.kind) {
      case "cli":
        return this.#run(step);
      case "bg-start":
        await this.#start(step);
        return {};
      case "bg-stdin":
        this.#command(step).write(step.text ?? "");
        return {};
      case "bg-until":
        await this.#command(step).printed(new RegExp(step.until ?? ""));
        return {};
      case "bg-end":
        return this.#end(step);
      case "wait":
        await pause(step.ms ?? 0);
        return {};
      case "file":
        return { exit: existsSync(join(this.#work, step.path ?? "")) ? "there" : "missing" };
      case "server":
        if (step.do === "lead") await this.#makeLeader(step.on ?? "");
        else if (step.do === "stop") await this.#stop(step.on ?? "");
        else throw new Error(`step ${step.n}: unknown server action ${step.do}`);
        return {};
    }
  }

  async close(): Promise<void> {
    for (const running of this.#running.values()) running.kill("SIGKILL");
    for (const id of this.#servers.keys()) await this.#stop(id, "SIGKILL");
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The members must start together, because none is ready without a quorum. */
  async #startCluster(plans: readonly ServerPlan[]): Promise<void> {
    for (const plan of plans) {
      this.#aliases.add(plan.client.replace("http://", ""), `127.0.0.1:${(await freePorts(1))[0]}`);
      this.#aliases.add(plan.peer.replace("http://", ""), `127.0.0.1:${(await freePorts(1))[0]}`);
    }
    const token = this.#aliases.adoptCluster(plans);
    await Promise.all(
      plans.map((plan) => {
        const [client, peer] = [this.#aliases.expand(plan.client), this.#aliases.expand(plan.peer)];
        const bootstrapFlags = [
          `--initial-advertise-peer-urls=${peer}`,
          `--initial-cluster=${this.#aliases.expand(plan.cluster ?? "")}`,
          `--initial-cluster-token=${token}`,
        ];
        return this.#launch(plan, client, peer, bootstrapFlags);
      }),
    );
    await this.#makeLeader(plans[0].id);
  }

  async #startSingle(plan: ServerPlan): Promise<void> {
    const client = `127.0.0.1:${(await freePorts(1))[0]}`;
    const peer = `127.0.0.1:${(await freePorts(1))[0]}`;
    this.#aliases.add(plan.client.replace("http://", ""), client);
    // IDs derive from the advertised peer URL, which is never dialled in a single-member cluster.
    await this.#launch(plan, `http://${client}`, `http://${peer}`, [
      `--initial-advertise-peer-urls=${plan.peer}`,
      `--initial-cluster=${plan.name}=${plan.peer}`,
      `--initial-cluster-token=${plan.token}`,
    ]);
  }

  async #launch(plan: ServerPlan, client: string, peer: string, bootstrapFlags: readonly string[]): Promise<void> {
    const server = spawn(
      this.#programs.etcd,
      [
        `--name=${plan.name}`,
        `--data-dir=${join(this.#folder, plan.id)}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
        ...bootstrapFlags,
        ...plan.flags,
        ...(this.#programs.serverFlags ?? []),
      ],
      { stdio: ["ignore", "pipe", "pipe"], env: { PATH: process.env["PATH"] } },
    );
    this.#servers.set(plan.id, server);
    await new Promise<void>((resolve, reject) => {
      let log = "";
      const read = (chunk: Buffer): void => {
        log = (log + chunk.toString("utf8")).slice(-20_000);
        if (log.includes("ready to serve client requests")) resolve();
      };
      server.stdout?.on("data", read);
      server.stderr?.on("data", read);
      server.once("error", reject);
      server.once("exit", (code) => reject(new Error(`the server ended with ${code}:\n${log}`)));
      setTimeout(() => reject(new Error(`the server is not ready:\n${log}`)), timeoutMs).unref();
    });
  }

  async #stop(id: string, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    const server = this.#servers.get(id);
    if (server === undefined || server.exitCode !== null || server.signalCode !== null) return;
    const exited = once(server, "exit");
    server.kill(signal);
    await exited;
  }

  /** Transfers leadership to a member, and waits until all members report it as the leader. */
  async #makeLeader(id: string): Promise<void> {
    const plans = this.#scene.servers;
    const memberId = this.#expand(`\${id_hex_${id}}`);
    const endpoints = plans.map(({ client }) => this.#aliases.expand(client)).join(",");
    const etcdctl = async (...argv: string[]): Promise<string> => {
      const env = { PATH: process.env["PATH"] ?? "", ETCDCTL_ENDPOINTS: endpoints };
      const running = new RunningCommand(spawn(this.#programs.etcdctl, argv, { env }), (text) => text);
      return (await running.ended()).stdout ?? "";
    };
    const leaderField = `"leader":${BigInt(`0x${memberId}`)}`;
    const start = performance.now();
    while ((await etcdctl("endpoint", "status", "-w", "json")).split(leaderField).length <= plans.length) {
      if (performance.now() - start > timeoutMs) throw new Error(`${id} does not become the leader`);
      await etcdctl("move-leader", memberId);
      await pause(100);
    }
  }

  async #run(step: Step): Promise<Observed> {
    const input = Buffer.from(step.stdin_b64 ?? step.stdin ?? "", step.stdin_b64 === undefined ? "utf8" : "base64");
    if (this.#programs.inProcess && !needsProcess(step)) return this.#runInProcess(step, input);
    const running = this.#spawn(step);
    running.endInput(input);
    const timer = step.may_hang === true ? setTimeout(() => running.kill("SIGTERM"), step.timeout_ms ?? 0) : undefined;
    const observed = await running.ended();
    clearTimeout(timer);
    this.#capture(step, observed.stdout ?? "");
    return observed;
  }

  async #runInProcess(step: Step, input: Uint8Array): Promise<Observed> {
    const program = step.tool === "etcdutl" ? etcdutl : etcdctl;
    const { argv, environment } = this.#commandOf(step);
    const { exit, stdout, stderr } = await runInProcess(program, argv, { input, environment, directory: this.#work });
    closeClients();
    const contract = (text: string): string => this.#contract(text);
    this.#capture(step, stdout.toString("utf8"));
    return { exit, ...textOf("stdout", stdout, contract), ...textOf("stderr", stderr, contract) };
  }

  async #start(step: Step): Promise<void> {
    let watchers = await this.#watcherCount();
    const running = this.#spawn(step);
    this.#running.set(step.bg ?? "", running);
    if (step.until !== undefined) await running.printed(new RegExp(step.until));
    else if (!waitsForInput(step)) {
      await eventually("the command prints, watches or ends", async () => {
        const count = await this.#watcherCount();
        // The first count can include the watchers of a command that has just exited.
        watchers = Math.min(watchers, count);
        return running.hasEnded || running.output.length > 0 || count > watchers;
      });
    }
    this.#capture(step, running.output);
  }

  async #end(step: Step): Promise<Observed> {
    const running = this.#command(step);
    // A signal ends a command with status 0 or by that signal. After another status, the recorded signal came too late.
    const hadExited = typeof step.exit === "number" && step.exit !== 0;
    if (step.signal !== undefined && !hadExited) {
      await running.printedAsMuchAs(step);
      running.kill(step.signal);
    }
    this.#running.delete(step.bg ?? "");
    return running.ended();
  }

  /** The number of watchers on all servers. Locks and elections wait on watches too. */
  async #watcherCount(): Promise<number> {
    let count = 0;
    for (const { id, client } of this.#scene.servers) {
      if (this.#servers.get(id)?.exitCode !== null) continue;
      const metrics = await (await fetch(`${this.#aliases.expand(client)}/metrics`)).text();
      count += Number(/^etcd_debugging_mvcc_watcher_total (.*)$/m.exec(metrics)?.[1]);
    }
    return count;
  }

  #command(step: Step): RunningCommand {
    const running = this.#running.get(step.bg ?? "");
    if (running === undefined) throw new Error(`step ${step.n}: no background command ${step.bg}`);
    return running;
  }

  #capture(step: Step, output: string): void {
    for (const [name, pattern] of Object.entries(step.capture ?? {})) {
      const value = new RegExp(pattern).exec(output)?.[1];
      if (value === undefined) throw new Error(`step ${step.n}: ${name} is not in ${JSON.stringify(output)}`);
      this.variables.set(name, value);
      if (/^[0-9a-f]{10,16}$/.test(value)) this.variables.set(`${name}(decimal)`, String(BigInt(`0x${value}`)));
    }
  }

  #spawn(step: Step): RunningCommand {
    const { etcdctl: current, etcdctl35 = current } = this.#programs;
    const isRemoved = /^snapshot (status|restore)\b/.test(step.argv?.join(" ") ?? "");
    const program = step.tool === "etcdutl" ? this.#programs.etcdutl : isRemoved ? etcdctl35 : current;
    const { argv, environment: env } = this.#commandOf(step);
    return new RunningCommand(spawn(program, argv, { cwd: this.#work, env, stdio: ["pipe", "pipe", "pipe"] }), (text) =>
      this.#contract(text),
    );
  }

  #commandOf(step: Step): { argv: string[]; environment: Record<string, string> } {
    const argv = (step.argv ?? []).map((argument) => this.#expand(argument));
    const environment: Record<string, string> = { PATH: process.env["PATH"] ?? "" };
    for (const [name, value] of Object.entries({ ...this.#scene.env, ...step.env })) {
      if (value === null) delete environment[name];
      else environment[name] = this.#expand(value);
    }
    return { argv, environment };
  }

  /** Substitutes this run's `${WORK}`, captured values and addresses. */
  #expand(text: string): string {
    let result = text.replaceAll("${WORK}", this.#work);
    for (const [name, value] of this.variables) result = result.replaceAll(`\${${name}}`, value);
    return this.#aliases.expand(result);
  }

  /** Replaces this run's working directory and addresses in a command's output with the recorded values. */
  #contract(text: string): string {
    return this.#aliases.contract(text.replaceAll(this.#work, "${WORK}"));
  }
}

class RunningCommand {
  readonly #child: ChildProcess;
  readonly #contract: (text: string) => string;
  readonly #stdout: Buffer[] = [];
  readonly #stderr: Buffer[] = [];
  readonly #exit: Promise<number | string>;
  #lastOutput = performance.now();
  hasEnded = false;

  constructor(child: ChildProcess, contract: (text: string) => string) {
    this.#child = child;
    this.#contract = contract;
    child.stdin?.on("error", () => undefined); // a command may end without reading its input
    child.stdout?.on("data", (chunk: Buffer) => this.#append(this.#stdout, chunk));
    child.stderr?.on("data", (chunk: Buffer) => this.#append(this.#stderr, chunk));
    this.#exit = new Promise((resolve, reject) => {
      child.once("error", reject);
      child.once("close", (code, signal) => {
        this.hasEnded = true;
        resolve(code ?? `signal ${signal}`);
      });
    });
  }

  get output(): string {
    return textOfAll(this.#stdout);
  }

  write(text: string): void {
    this.#child.stdin?.write(text);
  }

  endInput(bytes: string | Uint8Array): void {
    this.#child.stdin?.end(bytes);
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Resolves when the output matches. */
  async printed(pattern: RegExp): Promise<void> {
    const start = performance.now();
    while (!pattern.test(this.output)) {
      if (performance.now() - start > timeoutMs) throw new Error(`${pattern} is not in ${this.output}`);
      await pause(10);
    }
  }

  /** Resolves when the command has exited, or has printed as many lines as were recorded and then paused briefly. */
  async printedAsMuchAs({ stdout = "", stderr = "", compare }: Step): Promise<void> {
    const linesOf = (text: string): number => text.split("\n").length;
    const isMissing = (): boolean =>
      linesOf(this.output) < linesOf(stdout) || linesOf(textOfAll(this.#stderr)) < linesOf(stderr);
    // If only the exit code is compared, quorate may print less.
    const limitMs = compare === "exit" ? 1_000 : timeoutMs;
    const start = performance.now();
    while (!this.hasEnded && isMissing() && performance.now() - start < limitMs) await pause(10);
    while (!this.hasEnded && performance.now() - this.#lastOutput < 100) await pause(10);
  }

  async ended(): Promise<Observed> {
    const exit = await this.#exit;
    const [stdout, stderr] = [Buffer.concat(this.#stdout), Buffer.concat(this.#stderr)];
    return { exit, ...textOf("stdout", stdout, this.#contract), ...textOf("stderr", stderr, this.#contract) };
  }

  #append(parts: Buffer[], chunk: Buffer): void {
    parts.push(chunk);
    this.#lastOutput = performance.now();
  }
}

function textOfAll(parts: readonly Uint8Array[]): string {
  return Buffer.concat(parts).toString("utf8");
}

/** A command's output in the format of the recordings. */
function textOf(name: "stdout" | "stderr", bytes: Buffer, contract: (text: string) => string): Observed {
  const text = bytes.toString("utf8");
  if (Buffer.from(text, "utf8").equals(bytes)) return { [name]: contract(text) };
  return { [`${name}_b64`]: Buffer.from(contract(bytes.toString("latin1")), "latin1").toString("base64") };
}

/** Commands that run until a signal, start programs, or read a password directly from standard input. */
function needsProcess({ argv = [], may_hang: mayHang }: Step): boolean {
  const [first, second] = argv;
  if (mayHang === true || ["lock", "elect", "watch", "make-mirror"].includes(first)) return true;
  const setsPassword = first === "user" && (second === "add" || second === "passwd");
  return setsPassword || argv.some((argument) => /^--user(=[^:]*)?$/.test(argument));
}

/** `watch -i` does nothing before it has read a line. */
function waitsForInput({ argv = [] }: Step): boolean {
  return argv.includes("-i");
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
