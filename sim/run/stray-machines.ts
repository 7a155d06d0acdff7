/**
 * A stale, cloned or restored machine with the IDs of a healthy cluster boots beside it, repeatedly. The cluster must accept every
 * write, raise no alarm, restart its members, and report the conflict only while that machine runs.
 */
import { methods } from "../../src/client/methods.ts";
import { restoreSnapshot } from "../../src/offline/restore/restore.ts";
import { SeededRandom, VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { flagsOf, initialClusterOf } from "./recover-machines.ts";

/** How the operator replaces the first cluster. */
type Replacement = "rebuilt" | "rolled back" | "restored" | "kept";
type Stray = "added member" | "initial member" | "member that removed another" | "clone" | "member restored alone";

export const scenarios: readonly (readonly [Replacement, Stray])[] = [
  ...(["rebuilt", "rolled back", "restored"] as const).flatMap((replacement) =>
    (["added member", "initial member", "member that removed another", "clone"] as const).map(
      (stray) => [replacement, stray] as const,
    ),
  ),
  ["kept", "clone"],
  ["kept", "member restored alone"],
];

const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=5"];

/** Consecutive seeds cover all {@link scenarios}. @returns the violations. */
export function simulateStrayMachine(seed: number): Promise<readonly string[]> {
  return new StrayRun(seed).run(...scenarios[seed % scenarios.length]);
}

class StrayRun {
  readonly #random: SeededRandom;
  readonly #world: World;
  readonly #initial: readonly Machine[];
  readonly #spare: Machine;
  readonly #flags: readonly string[];
  readonly #violations: string[] = [];
  #healthy: readonly Machine[] = [];
  #acknowledged: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#world = new World({
      seed,
      onEnd: (machine, ending) => {
        if (ending.kind !== "bug" && !this.#healthy.includes(machine)) return;
        this.#violations.push(`${machine.name} exited: ${"error" in ending ? String(ending.error) : ending.kind}`);
      },
    });
    this.#initial = ["m1", "m2", "m3"].map((name) => this.#world.addMachine(name));
    this.#spare = this.#world.addMachine("m4");
    this.#flags = ["--strict-reconfig-check=false", "--corrupt-check-time=2s", ...(this.#flipCoin() ? shortLog : [])];
    for (const machine of this.#initial) this.#configure(machine, this.#initial);
  }

  async run(replacement: Replacement, kind: Stray): Promise<readonly string[]> {
    await this.#boot(this.#initial);
    await this.#write(this.#initial);
    const images = this.#initial.map(({ drive }) => this.#copy(drive));
    const stray = await this.#createStray(kind, images[0]);
    const healthy = this.#initial.filter((machine) => machine !== stray);
    if (replacement !== "kept") {
      for (const machine of this.#world.machines) machine.kill();
      for (const [at, machine] of healthy.entries()) {
        if (replacement === "rebuilt") machine.replaceDrive(this.#random.uint32());
        else if (replacement === "rolled back") machine.drive = images[at];
        else await this.#restore(machine, images[0]);
      }
      this.#acknowledged = [];
      // A machine that runs during a rollback has the longest log, and Raft rightly continues from it.
      if (kind === "added member" && replacement !== "rolled back" && this.#flipCoin()) void stray.boot();
    }
    this.#healthy = healthy;
    await this.#boot(healthy);
    await this.#write(healthy);
    // A member that was restored alone looks like one that lags, and reports the conflict itself.
    await this.#disturb(stray, { isReported: kind !== "member restored alone" });
    for (const machine of this.#world.machines) machine.kill();
    return this.#violations.map((violation) => `${replacement}, ${kind}: ${violation}`);
  }

  /** Continues the first cluster. @returns the stray machine, which is down. */
  async #createStray(kind: Stray, image: VirtualDrive): Promise<Machine> {
    const [first, second, third] = this.#initial;
    const { scheduler, machines } = this.#world;
    const stray = kind === "added member" || kind === "clone" ? this.#spare : third;
    if (kind === "added member") {
      await scheduler.run(memberOf(first).changes.add([stray.peerUrl], this.#flipCoin()));
      await scheduler.runFor(500);
      this.#configure(stray, machines, "--initial-cluster-state=existing");
      await this.#boot([stray]);
    } else if (kind === "member that removed another") {
      await scheduler.run(memberOf(second).changes.remove(memberOf(first).memberId));
      await scheduler.runFor(6_000);
    }
    await this.#write([second]);
    stray.kill();
    if (kind === "member restored alone") await this.#restore(stray, image);
    if (kind === "clone") {
      stray.drive = this.#copy(third.drive);
      this.#configure(stray, machines);
    }
    return stray;
  }

  async #disturb(stray: Machine, { isReported }: { isReported: boolean }): Promise<void> {
    const { scheduler } = this.#world;
    const healthy = this.#healthy;
    const reports = ({ member }: Machine): boolean => member !== undefined && reportsConflict(member);
    // The clone's original keeps running: without it, the clone is a member that has moved.
    for (const restarted of healthy.slice(0, 2)) {
      void stray.boot();
      await this.#write(healthy, 3_000);
      // If the cluster has compacted its log past the stray's end, that looks like lag, and the snapshot decides.
      if (stray.isServing) await this.#requireWrites(stray);
      else if (isReported && stray.isUp && !healthy.some(reports) && !hasRejectedSnapshot(stray)) {
        this.#violations.push("no member reports the conflict");
      }
      await scheduler.run(restarted.stop());
      await this.#boot([restarted]);
      await this.#write(healthy);
      stray.powerFail();
    }
    await scheduler.runFor(10_000);
    for (const machine of healthy.filter(({ isServing }) => isServing)) {
      const member = memberOf(machine);
      if (reports(machine)) this.#violations.push(`${machine.name} still reports the conflict`);
      if (member.alarms.list().length > 0) this.#violations.push(`${machine.name} has an alarm`);
      await this.#requireWrites(machine);
    }
  }

  async #requireWrites(machine: Machine): Promise<void> {
    const { client } = this.#world.connect([machine.clientUrl]);
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), serializable: true };
    const response = await this.#world.scheduler.run(client.call(methods.range, all).catch(() => undefined));
    client.close();
    const values = response?.kvs.map(({ value }) => Buffer.from(value).toString()) ?? [];
    const lost = this.#acknowledged.filter((key) => !values.includes(key));
    if (lost.length > 0) this.#violations.push(`${machine.name} lacks ${lost.length} acknowledged writes`);
  }

  async #boot(machines: readonly Machine[]): Promise<void> {
    const { scheduler } = this.#world;
    for (const machine of machines) void machine.boot();
    const endMs = scheduler.nowMs + 20_000;
    do await scheduler.runFor(4_000);
    while (scheduler.nowMs < endMs && !machines.every(({ isServing }) => isServing));
    for (const { name, isServing } of machines) if (!isServing) this.#violations.push(`${name} does not serve`);
  }

  /** Writes through each machine in turn, spread over `forMs`. */
  async #write(machines: readonly Machine[], forMs = 0): Promise<void> {
    const { scheduler } = this.#world;
    const clients = machines.map(({ clientUrl }) => this.#world.connect([clientUrl]).client);
    const count = 3 + this.#random.below(this.#flipCoin() ? 10 : 130);
    try {
      for (let number = 0; number < count; number++) {
        const key = Buffer.from(`key-${this.#random.uint32()}`);
        await scheduler.run(
          clients[number % clients.length].call(methods.put, { key, value: key }, { timeoutMs: 900 }),
        );
        this.#acknowledged.push(key.toString());
        await scheduler.runFor(forMs / count);
      }
    } catch (error) {
      this.#violations.push(`a write failed: ${String(error)}`);
    }
    for (const client of clients) client.close();
    await scheduler.runFor(300);
  }

  async #restore(machine: Machine, image: VirtualDrive): Promise<void> {
    const { scheduler } = this.#world;
    machine.drive = this.#copy(image);
    const clock = new VirtualClock(scheduler);
    const disk = new VirtualDisk(machine.drive, clock);
    disk.rename(dataDir, "/backup");
    const options = {
      name: machine.name,
      initialCluster: initialClusterOf(this.#initial),
      initialClusterToken: "etcd-cluster",
      snapshotPath: "/backup/member/snap/db",
      skipHashCheck: true,
      dataDir,
      walDir: undefined,
      initialMmapSize: 0n,
      bumpRevision: 0,
    };
    await scheduler.run(restoreSnapshot({ disk, clock, log: machine.log }, options));
  }

  #configure(machine: Machine, cluster: readonly Machine[], ...more: string[]): void {
    machine.flags = flagsOf(machine, [...this.#flags, `--initial-cluster=${initialClusterOf(cluster)}`, ...more]);
  }

  #copy(drive: VirtualDrive): VirtualDrive {
    const copy = new VirtualDrive({ seed: this.#random.uint32() });
    copyContents(drive.root, copy.root);
    return copy;
  }

  #flipCoin(): boolean {
    return this.#random.below(2) === 0;
  }
}

function memberOf({ name, member }: Machine): Member {
  if (member === undefined) throw new Error(`${name} does not serve`);
  return member;
}

function hasRejectedSnapshot({ log }: Machine): boolean {
  return log.lines().some((line) => line.includes("contradicts the newest revisions"));
}

function reportsConflict({ integrity, peerMetrics, platform }: Member): boolean {
  const nowMs = platform.clock.monotonic();
  const hasDuplicate = [...peerMetrics.peers.values()].some(({ duplicate }) => (duplicate?.untilMs ?? 0) > nowMs);
  return hasDuplicate || integrity.isolatedMemberIds.length > 0;
}
