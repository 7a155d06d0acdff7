/** Complete members as `etcd` runs them, each on its own machine, and an operator's client, all in virtual time. */
import { runMember, type RunningMember } from "../../src/embed/run-member.ts";
import { parseArguments } from "../../src/embed/settings/parse.ts";
import { resolveSettings } from "../../src/embed/settings/settings.ts";
import { Client } from "../../src/client/tools/client.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualClock,
  VirtualDisk,
  VirtualDrive,
  VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";
import type { ClusterAccess } from "../../src/repair/cluster-health.ts";

const limits = { dialTimeoutMs: 2_000, keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };

export class Machine {
  readonly name: string;
  readonly host: string;
  readonly peerUrl: string;
  readonly clientUrl: string;
  drive: VirtualDrive;
  /** The log lines of all its processes. */
  readonly lines: string[] = [];
  platform: VirtualPlatform | undefined;
  running: RunningMember | undefined;
  /** The error with which its last process exited. */
  failure: Error | undefined;

  constructor(number: number) {
    this.name = `m${number}`;
    this.host = `10.0.0.${number}`;
    this.peerUrl = `http://${this.host}:2380`;
    this.clientUrl = `http://${this.host}:2379`;
    this.drive = new VirtualDrive({ seed: number });
  }

  hasLogged(text: string): boolean {
    return this.lines.some((line) => line.includes(text));
  }
}

export class VirtualFleet {
  readonly scheduler = new Scheduler();
  readonly internet = new VirtualInternet();
  readonly machines = new Map<string, Machine>();
  readonly #flags: readonly string[];
  #boots = 0;
  #initialCluster = "";

  private constructor(flags: readonly string[]) {
    this.#flags = flags;
  }

  /** Bootstraps a cluster of `m1`, `m2`, ... and waits until all serve. */
  static async bootstrap(size: number, flags: readonly string[] = []): Promise<VirtualFleet> {
    const fleet = VirtualFleet.plan(size, flags);
    await fleet.run(Promise.all([...fleet.machines.keys()].map((name) => fleet.restart(name))));
    return fleet;
  }

  /** The initial members `m1`, `m2`, ..., none of which has started. */
  static plan(size: number, flags: readonly string[] = []): VirtualFleet {
    const fleet = new VirtualFleet(flags);
    const machines = Array.from({ length: size }, (_, at) => fleet.machine(`m${at + 1}`));
    fleet.#initialCluster = machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
    return fleet;
  }

  /** Returns the machine with that name, creating it if necessary. */
  machine(name: string): Machine {
    let machine = this.machines.get(name);
    if (machine === undefined) this.machines.set(name, (machine = new Machine(Number(name.slice(1)))));
    return machine;
  }

  /** Starts a member with its name, its data directory and these flags. Resolves when it serves. */
  start(name: string, flags: readonly string[]): Promise<void> {
    return this.#boot(this.machine(name), flags);
  }

  /** Starts an initial member with its bootstrap flags. */
  restart(name: string, flags: readonly string[] = []): Promise<void> {
    const machine = this.machine(name);
    return this.#boot(machine, [...bootstrapFlags(machine, this.#initialCluster), ...flags]);
  }

  /** The disk of a machine whose process is not running. */
  diskOf(name: string): VirtualDisk {
    return new VirtualDisk(this.machine(name).drive, new VirtualClock(this.scheduler));
  }

  /** Kills the process, or simulates a power failure. */
  kill(name: string, how: "killed" | "powerFailed" = "killed"): void {
    const machine = this.machine(name);
    machine.platform?.clock.stop();
    if (how === "killed") machine.drive.killProcess();
    else machine.drive.crash();
    this.internet.leave(machine.host, how);
    machine.running = undefined;
  }

  /** Kills the process and replaces the drive with an empty one. */
  wipe(name: string): void {
    this.kill(name);
    this.machine(name).drive = new VirtualDrive({ seed: ++this.#boots + 100 });
  }

  /** An operator's machine, with an empty drive. */
  outside(): VirtualPlatform {
    return this.#platform("10.0.1.1", new VirtualDrive({ seed: 1 }), []);
  }

  /** Client access to these members from an operator's machine. */
  access(...names: readonly string[]): ClusterAccess {
    const { network, clock, random, log } = this.outside();
    return {
      clock,
      endpoints: names.map((name) => this.machine(name).clientUrl),
      connect: (endpoints) =>
        Promise.resolve(new Client({ network, clock, random, log, endpoints, ...limits, failoverTimeoutMs: 2_000 })),
      timeoutMs: 2_000,
    };
  }

  /** Advances virtual time until `promise` settles. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise);
  }

  advance(ms: number): Promise<void> {
    const { clock } = this.access();
    return this.run(new Promise((resolve) => void clock.setTimer(resolve, ms)));
  }

  close(): void {
    for (const { running } of this.machines.values()) running?.abandon();
  }

  async #boot(machine: Machine, flags: readonly string[]): Promise<void> {
    const platform = this.#platform(machine.host, machine.drive, machine.lines);
    machine.platform = platform;
    machine.failure = undefined;
    const args = [`--name=${machine.name}`, "--data-dir=/etcd", ...this.#flags, ...flags];
    const sources = { environment: {}, log: platform.log, readFile: () => "" };
    const settings = resolveSettings(parseArguments(args), sources);
    const end = (error: Error): void => {
      if (machine.platform !== platform) return;
      machine.failure = error;
      this.kill(machine.name);
    };
    machine.running = await runMember({
      settings,
      platform,
      onFatal: end,
      onRemoved: () => end(new Error("removed from the cluster")),
    });
  }

  #platform(host: string, drive: VirtualDrive, lines: string[]): VirtualPlatform {
    const log = createStderrLogger("info", (line) => void lines.push(line));
    const { scheduler, internet } = this;
    return createVirtualPlatform({ scheduler, internet, drive, host, log, seed: ++this.#boots });
  }
}

function bootstrapFlags({ host, peerUrl, clientUrl }: Machine, cluster: string): string[] {
  return [
    `--listen-client-urls=http://${host}:2379`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=http://${host}:2380`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${cluster}`,
  ];
}
