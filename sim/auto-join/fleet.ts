/**
 * Simulated members with `--quorate-auto-join`, a supervisor that restarts them, and writers. It checks two invariants:
 *
 *   - A cluster acknowledges its first write only when no volume of an earlier cluster is left, and ends those clusters.
 *   - A cluster that serves has every write that it acknowledged.
 */
import { methods } from "../../src/client/methods.ts";
import { HttpDialer } from "../../src/http1/client.ts";
import { fetchWhole } from "../../src/http1/fetch.ts";
import { formatId } from "../../src/membership/member.ts";
import { peerUrlOf } from "../../src/peer/url-picker.ts";
import { CrashedError, SeededRandom, type VirtualDrive } from "../../src/platform/virtual/index.ts";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { fullOr } from "../../test/support/counts.ts";
import { describeError } from "../run/expected-errors.ts";
import { flagsOf, initialClusterOf } from "../run/recover-machines.ts";
import type { Ending, Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";

const callOptions = { timeoutMs: 2_000 };
/** The writes take most of the CPU time. With fewer writes, a shorter Raft log still makes new members need a snapshot. */
const writePauseMs = fullOr(150, 900);
const snapshotFlags = [`--snapshot-count=${fullOr(30, 15)}`, `--snapshot-catchup-entries=${fullOr(10, 5)}`];

export interface FleetOptions {
  readonly seed: number;
  readonly size: number;
  readonly flags?: readonly string[];
}

export class Fleet {
  readonly world: World;
  readonly random: SeededRandom;
  readonly machines: Machine[] = [];
  readonly problems: string[] = [];
  /** The errors with which a member may exit. */
  readonly expectedErrors: (new (...args: never[]) => Error)[] = [CrashedError];
  /** The acknowledged keys of each cluster, with their times. The newest cluster comes last. */
  readonly acknowledged = new Map<bigint, Map<string, number>>();
  /** The cluster in which each volume has served. */
  readonly #served = new Map<VirtualDrive, bigint>();
  /** The machines that the supervisor does not restart. */
  readonly #stopped = new Set<Machine>();
  readonly #initialCluster: string;
  readonly #flags: readonly string[];
  #isOver = false;

  constructor({ seed, size, flags = [] }: FleetOptions) {
    this.random = new SeededRandom(seed);
    this.world = new World({ seed, onEnd: (machine, ending) => this.#ended(machine, ending) });
    for (let number = 1; number <= size; number++) this.machines.push(this.world.addMachine(`m${number}`));
    this.#initialCluster = initialClusterOf(this.machines);
    this.#flags = flags;
    for (const machine of this.machines) this.#configure(machine);
  }

  /** Adds a machine that `--initial-cluster` does not list. */
  addMachine(): Machine {
    const machine = this.world.addMachine(`m${this.machines.length + 1}`);
    this.machines.push(machine);
    this.#configure(machine);
    return machine;
  }

  start(...machines: readonly Machine[]): void {
    for (const machine of machines) {
      this.#stopped.delete(machine);
      void machine.boot();
    }
  }

  /** Kills the process and keeps it down. */
  halt(machine: Machine): void {
    this.#stopped.add(machine);
    machine.kill();
  }

  restartSoon(machine: Machine): void {
    this.world.scheduler.after(100 + this.random.below(2_000), () => {
      if (!this.#isOver && !this.#stopped.has(machine)) void machine.boot();
    });
  }

  wipe(machine: Machine): void {
    if (this.random.below(2) === 0) machine.kill();
    else machine.powerFail();
    machine.replaceDrive(this.random.uint32());
    this.restartSoon(machine);
  }

  /** The operator gives up the current cluster, although some of its volumes remain. It must not serve after its successor. */
  abandon(): void {
    this.#served.clear();
  }

  runFor(ms: number): Promise<void> {
    return this.world.scheduler.runFor(ms);
  }

  /** @returns whether the machines became the voters of one cluster within the limit. */
  async settle(machines: readonly Machine[] = this.machines, limitMs = 120_000): Promise<boolean> {
    const isSettled = (): boolean =>
      machines.every(({ member, isServing }) => {
        const members = member?.membership.members() ?? [];
        const isComplete = members.length === machines.length && members.every(({ isLearner }) => !isLearner);
        return isServing && isComplete && member?.raft.leaderId !== 0n;
      });
    for (const endMs = this.world.nowMs + limitMs; !isSettled() && this.world.nowMs < endMs;) await this.runFor(200);
    return isSettled();
  }

  /** Reports a problem with each member's last log lines, unless the cluster becomes complete. */
  async requireSettled(machines: readonly Machine[] = this.machines): Promise<void> {
    if (await this.settle(machines)) return;
    const lines = machines.flatMap(({ name, log }) =>
      log
        .lines()
        .slice(-4)
        .map((line) => `${name} ${line}`),
    );
    this.problems.push(["the cluster did not become complete", ...lines].join("\n"));
  }

  /** The keys on a member, or undefined if it has no quorum. */
  async keysOn({ clientUrl }: Machine): Promise<{ clusterId: bigint; keys: Set<string> } | undefined> {
    const { client } = this.world.connect([clientUrl]);
    const request = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), keysOnly: true };
    const response = await this.world.scheduler.run(
      client.call(methods.range, request, callOptions).catch(() => undefined),
    );
    client.close();
    if (response?.header === undefined) return undefined;
    const keys = new Set(response.kvs.map(({ key }) => Buffer.from(key).toString()));
    return { clusterId: response.header.clusterId, keys };
  }

  /** The body of the response to a GET, or to a POST of `json`. */
  async fetch(url: string, path: string, json?: object): Promise<string> {
    const { client, platform } = this.world.connect([url]);
    client.close();
    const dialer = new HttpDialer({ platform, dialTimeoutMs: callOptions.timeoutMs });
    const get = { method: "GET", base: peerUrlOf(url), path, fields: [["Content-Type", "application/json"]] } as const;
    const request =
      json === undefined ? get : ({ ...get, method: "POST", body: Buffer.from(JSON.stringify(json)) } as const);
    const { body } = await this.world.scheduler.run(
      fetchWhole(dialer, request, { ...callOptions, bodyBytesMax: 1 << 20 }),
    );
    dialer.close();
    return Buffer.from(body).toString();
  }

  async metricsOf({ clientUrl }: Machine): Promise<Metrics> {
    return new Metrics(await this.fetch(clientUrl, "/metrics"));
  }

  /** Checks the members that serve, and stops everything. @returns all problems. */
  async finish(): Promise<readonly string[]> {
    this.#isOver = true;
    await this.runFor(callOptions.timeoutMs);
    for (const machine of this.machines) {
      const read = await this.keysOn(machine);
      if (read === undefined) continue;
      const lost = [...(this.acknowledged.get(read.clusterId)?.keys() ?? [])].filter((key) => !read.keys.has(key));
      if (lost.length > 0) this.problems.push(`${machine.name} lacks acknowledged writes: ${lost.join(", ")}`);
    }
    for (const machine of this.machines) machine.kill();
    return this.problems;
  }

  #configure(machine: Machine): void {
    const own = ["--quorate-auto-join", `--initial-cluster=${this.#initialCluster}`];
    machine.flags = flagsOf(machine, [...own, ...snapshotFlags, ...this.#flags]);
    machine.onBoot = (_, started) => {
      const { drive } = machine;
      void started.then(() => machine.member !== undefined && this.#served.set(drive, machine.member.clusterId));
    };
    void this.#write(machine);
  }

  #ended(machine: Machine, ending: Ending): void {
    if (ending.kind !== "removed" && !this.expectedErrors.some((type) => ending.error instanceof type)) {
      this.problems.push(`${machine.name} exited (${ending.kind}): ${describeError(ending.error)}`);
    }
    this.restartSoon(machine);
  }

  async #write(machine: Machine): Promise<void> {
    const { client } = this.world.connect([machine.clientUrl]);
    for (let number = 0; !this.#isOver; number++) {
      const key = `${machine.name}-${number}`;
      const response = await client.call(methods.put, { key: Buffer.from(key) }, callOptions).catch(() => undefined);
      if (response?.header !== undefined) this.#noteWrite(response.header.clusterId, key);
      await this.world.sleep(writePauseMs);
    }
    client.close();
  }

  #noteWrite(clusterId: bigint, key: string): void {
    const keys = this.acknowledged.get(clusterId) ?? new Map<string, number>();
    const isNewest = keys.size === 0 || [...this.acknowledged.keys()].at(-1) === clusterId;
    const survivor = this.machines.find(({ drive }) => (this.#served.get(drive) ?? clusterId) !== clusterId);
    if (!isNewest || (keys.size === 0 && survivor !== undefined)) {
      this.problems.push(`cluster ${formatId(clusterId)} acknowledged ${key} while another cluster exists`);
    }
    this.acknowledged.set(clusterId, keys.set(key, this.world.nowMs));
  }
}
