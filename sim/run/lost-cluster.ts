/**
 * Total cluster loss. After a series of crashes, all members lose power, and some disks are destroyed, corrupted or
 * replaced by older copies. `quorate recover` builds a new cluster from the remaining disks.
 *
 * The expected data is determined independently: each intact disk is started alone with `--force-new-cluster`, and
 * every acknowledged write that it holds must be in the new cluster too.
 */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { SeededRandom, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { flagsOf, initialClusterOf, recoverMachines } from "./recover-machines.ts";

const callTimeoutMs = 2_000;
const writers = 3;
/** The mean time between two events: a crash, or a copy of a disk. */
const eventsMeanMs = 600;
const readTimeoutMs = 60_000;

export interface LostCluster {
  readonly problems: readonly string[];
  /** What happened to each disk. */
  readonly fates: readonly Fate[];
  /** The number of acknowledged writes that an intact disk still held. */
  readonly survived: number;
  /** False if no disk was usable. */
  readonly isRecovered: boolean;
}

const fates = ["intact", "intact", "rolled back", "destroyed", "database corrupt", "WAL corrupt"] as const;
export type Fate = (typeof fates)[number];

export async function loseCluster(seed: number): Promise<LostCluster> {
  return new ClusterLoss(seed).run();
}

class ClusterLoss {
  readonly #random: SeededRandom;
  readonly #world: World;
  readonly #machines: readonly Machine[];
  /** Key → revision, for each acknowledged write. */
  readonly #acknowledged = new Map<string, number>();
  readonly #olderCopies = new Map<Machine, VirtualDrive>();
  readonly #problems: string[] = [];
  #isOver = false;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#world = new World({ seed, onEnd: () => undefined });
    this.#machines = Array.from({ length: 3 }, (_, at) => this.#world.addMachine(`m${at + 1}`));
  }

  async run(): Promise<LostCluster> {
    await this.#runUntilBlackout();
    const drawn = this.#machines.map((machine) => this.#applyFate(machine));
    const survived = await this.#keysOnIntactDisks(drawn);
    const old = copyOf(this.#machines[2].drive);
    const isRecovered = await this.#recover(drawn);
    // A member with an empty disk would bootstrap its own cluster.
    if (isRecovered) await this.#check(survived, old.find(`${dataDir}/member/wal`) === undefined ? undefined : old);
    else if (drawn.some((fate) => fate === "intact" || fate === "rolled back"))
      this.#problems.push("recovery failed although a disk was intact");
    return { problems: this.#problems, fates: drawn, survived: survived.size, isRecovered };
  }

  /** Clients write while members crash and restart. Then all members lose power simultaneously. */
  async #runUntilBlackout(): Promise<void> {
    const world = this.#world;
    for (const machine of this.#machines) {
      machine.flags = flagsOf(machine, [
        "--snapshot-count=20",
        `--initial-cluster=${initialClusterOf(this.#machines)}`,
      ]);
      void machine.boot();
    }
    for (let writer = 0; writer < writers; writer++) void this.#write(writer);
    const endMs = 2_500 + this.#random.below(3_000);
    while (world.nowMs < endMs) {
      const machine = this.#machines[this.#random.below(this.#machines.length)];
      if (this.#random.below(2) === 0) this.#olderCopies.set(machine, copyOf(machine.drive));
      else {
        machine.powerFail();
        world.scheduler.after(200, () => {
          if (!this.#isOver) void machine.boot();
        });
      }
      await world.scheduler.runFor(this.#random.below(2 * eventsMeanMs));
    }
    this.#isOver = true;
    for (const machine of this.#machines) machine.powerFail();
    await world.scheduler.runFor(callTimeoutMs);
  }

  async #write(writer: number): Promise<void> {
    const clients = this.#machines.map(({ clientUrl }) => this.#world.connect([clientUrl]).client);
    for (let number = 0; !this.#isOver; number++) {
      const key = `${writer}-${number}`;
      try {
        const client = clients[number % clients.length];
        const { header } = await client.call(methods.put, { key: Buffer.from(key) }, { timeoutMs: callTimeoutMs });
        this.#acknowledged.set(key, Number(header?.revision));
      } catch {
        // The outcome is unknown.
      }
      await this.#world.sleep(30);
    }
    for (const client of clients) client.close();
  }

  #applyFate(machine: Machine): Fate {
    const fate = fates[this.#random.below(fates.length)];
    const older = this.#olderCopies.get(machine);
    if (fate === "rolled back" && older === undefined) return "intact";
    if (fate === "rolled back" && older !== undefined) machine.drive = older;
    else if (fate === "destroyed") machine.drive = new VirtualDrive({ seed: 1 });
    else if (fate === "database corrupt") this.#corrupt(machine.drive, `${dataDir}/member/snap/db`);
    else if (fate === "WAL corrupt") {
      const directory = machine.drive.find(`${dataDir}/member/wal`);
      const names = directory?.kind === "directory" ? [...directory.current.keys()] : [];
      this.#corrupt(machine.drive, `${dataDir}/member/wal/${names[this.#random.below(names.length)]}`);
    }
    return fate;
  }

  /** Overwrites a few parts of the file with random bytes. */
  #corrupt(drive: VirtualDrive, path: string): void {
    const file = drive.find(path);
    if (file?.kind !== "file") return;
    const pages = file.current.allocatedPages();
    for (let count = 0; count < 3 && pages.length > 0; count++) {
      const [position] = pages[this.#random.below(pages.length)];
      file.write(this.#random.bytes(200), position + this.#random.below(3_800));
    }
    file.commitTo(Infinity);
  }

  async #keysOnIntactDisks(drawn: readonly Fate[]): Promise<ReadonlySet<string>> {
    const held = new Set<string>();
    for (const [at, { drive }] of this.#machines.entries()) {
      if (drawn[at] !== "intact" && drawn[at] !== "rolled back") continue;
      const alone = new World({ seed: at, onEnd: () => undefined });
      const machine = alone.addMachine("alone");
      machine.drive = copyOf(drive);
      machine.flags = flagsOf(machine, ["--force-new-cluster"]);
      void machine.boot();
      const { keys } = await this.#read(alone, machine);
      for (const key of keys) if (this.#acknowledged.has(key)) held.add(key);
      machine.kill();
    }
    return held;
  }

  /** Runs the recovery on the surviving disks and installs the new disks. @returns false if recovery was refused. */
  async #recover(drawn: readonly Fate[]): Promise<boolean> {
    const survivors = this.#machines.filter((_, at) => drawn[at] !== "destroyed");
    if (survivors.length === 0) return false;
    const refusal = await recoverMachines(this.#world, survivors);
    if (refusal === undefined) return true;
    const isDisputed = drawn.includes("database corrupt") && refusal.includes("no version has a majority");
    if (!isDisputed && !refusal.includes("no source is usable")) this.#problems.push(refusal);
    return false;
  }

  async #check(survived: ReadonlySet<string>, old: VirtualDrive | undefined): Promise<void> {
    const [first, second, third] = this.#machines;
    for (const machine of [first, second]) void machine.boot();
    // The third machine still runs the old member, which the new cluster must not accept.
    const own = third.drive;
    third.drive = old ?? own;
    void third.boot();
    const { keys, revision } = await this.#read(this.#world, first);
    const lost = [...survived].filter((key) => !keys.has(key));
    if (lost.length > 0)
      this.#problems.push(`acknowledged writes are lost, although a disk held them: ${lost.join(", ")}`);
    const newest = Math.max(0, ...this.#acknowledged.values());
    if (revision <= newest) this.#problems.push(`revision ${newest} was seen, and the new cluster is at ${revision}`);
    await this.#world.scheduler.runFor(3_000);
    if (old !== undefined && (third.member?.raft.leaderId ?? 0n) !== 0n)
      this.#problems.push("an old member has a leader");
    third.kill();
    third.drive = own;
    void third.boot();
    const last = await this.#read(this.#world, third);
    if (last.keys.size !== keys.size) this.#problems.push(`${third.name} has ${last.keys.size} keys, not ${keys.size}`);
    for (const machine of this.#machines) machine.kill();
  }

  async #read(world: World, machine: Machine): Promise<{ keys: ReadonlySet<string>; revision: number }> {
    const { client } = world.connect([machine.clientUrl]);
    try {
      return await world.scheduler.run(this.#readWithRetries(world, client, world.nowMs + readTimeoutMs));
    } catch (error) {
      this.#problems.push(
        `${machine.name} does not serve: ${String(error)}; ${machine.log.lines(0).slice(-3).join("; ")}`,
      );
      return { keys: new Set(), revision: Infinity };
    } finally {
      client.close();
    }
  }

  async #readWithRetries(
    world: World,
    client: Client,
    deadlineMs: number,
  ): Promise<{ keys: ReadonlySet<string>; revision: number }> {
    const request = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), keysOnly: true };
    for (;;) {
      try {
        const { kvs, header } = await client.call(methods.range, request, { timeoutMs: callTimeoutMs });
        return { keys: new Set(kvs.map(({ key }) => Buffer.from(key).toString())), revision: Number(header?.revision) };
      } catch (error) {
        if (world.nowMs > deadlineMs) throw error;
        await world.sleep(200);
      }
    }
  }
}

function copyOf(drive: VirtualDrive): VirtualDrive {
  const copy = new VirtualDrive({ seed: 1 });
  copyContents(drive.root, copy.root);
  return copy;
}
