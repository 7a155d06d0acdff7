/**
 * The worst day: a cluster lives through crashes, then all of it stands still, and of its disks some are gone, some damaged, some
 * older copies. `quorate recover` makes a new cluster of the rest.
 *
 * What must be there afterwards is found in another way: each disk that is not damaged is started alone, with
 * `--force-new-cluster`, and what it holds of the answered writes has to be in the new cluster too.
 */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { SeededRandom, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { flagsOf, initialClusterOf, recoverMachines } from "./recover-machines.ts";

const callMs = 2_000;
const writers = 3;
/** Between two events of the cluster's life: a crash, or a copy of a disk. */
const eventsMeanMs = 600;
const patienceMs = 60_000;

export interface LostCluster {
  readonly problems: readonly string[];
  /** What became of each disk. */
  readonly fates: readonly Fate[];
  /** Answered writes that a sound disk still held. */
  readonly survived: number;
  /** False when nothing was left to begin with. */
  readonly isRecovered: boolean;
}

const fates = ["kept", "kept", "set back", "destroyed", "database damaged", "log damaged"] as const;
export type Fate = (typeof fates)[number];

export async function loseCluster(seed: number): Promise<LostCluster> {
  return new WorstDay(seed).run();
}

class WorstDay {
  readonly #random: SeededRandom;
  readonly #world: World;
  readonly #machines: readonly Machine[];
  /** Key → revision, of the writes that were answered. */
  readonly #answered = new Map<string, number>();
  readonly #olderCopies = new Map<Machine, VirtualDrive>();
  readonly #problems: string[] = [];
  #isOver = false;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#world = new World({ seed, onEnd: () => undefined });
    this.#machines = Array.from({ length: 3 }, (_, at) => this.#world.addMachine(`m${at + 1}`));
  }

  async run(): Promise<LostCluster> {
    await this.#live();
    const drawn = this.#machines.map((machine) => this.#strike(machine));
    const survived = await this.#heldBySoundDisks(drawn);
    const old = copyOf(this.#machines[2].drive);
    const isRecovered = await this.#recover(drawn);
    // An empty disk would found a cluster of its own.
    if (isRecovered) await this.#check(survived, old.find(`${dataDir}/member/wal`) === undefined ? undefined : old);
    else if (drawn.some((fate) => fate === "kept" || fate === "set back"))
      this.#problems.push("a sound disk was no use");
    return { problems: this.#problems, fates: drawn, survived: survived.size, isRecovered };
  }

  /** Clients write, members crash and come back; then all of them lose their power at once. */
  async #live(): Promise<void> {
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
    await world.scheduler.runFor(callMs);
  }

  async #write(writer: number): Promise<void> {
    const clients = this.#machines.map(({ clientUrl }) => this.#world.connect([clientUrl]).client);
    for (let number = 0; !this.#isOver; number++) {
      const key = `${writer}-${number}`;
      try {
        const client = clients[number % clients.length];
        const { header } = await client.call(methods.put, { key: Buffer.from(key) }, { timeoutMs: callMs });
        this.#answered.set(key, Number(header?.revision));
      } catch {
        // Nobody knows whether it was written.
      }
      await this.#world.sleep(30);
    }
    for (const client of clients) client.close();
  }

  #strike(machine: Machine): Fate {
    const fate = fates[this.#random.below(fates.length)];
    const older = this.#olderCopies.get(machine);
    if (fate === "set back" && older === undefined) return "kept";
    if (fate === "set back" && older !== undefined) machine.drive = older;
    else if (fate === "destroyed") machine.drive = new VirtualDrive({ seed: 1 });
    else if (fate === "database damaged") this.#damage(machine.drive, `${dataDir}/member/snap/db`);
    else if (fate === "log damaged") {
      const directory = machine.drive.find(`${dataDir}/member/wal`);
      const names = directory?.kind === "directory" ? [...directory.current.keys()] : [];
      this.#damage(machine.drive, `${dataDir}/member/wal/${names[this.#random.below(names.length)]}`);
    }
    return fate;
  }

  /** The device has lost a few stretches of the file. */
  #damage(drive: VirtualDrive, path: string): void {
    const file = drive.find(path);
    if (file?.kind !== "file") return;
    const pages = file.current.written();
    for (let count = 0; count < 3 && pages.length > 0; count++) {
      const [position] = pages[this.#random.below(pages.length)];
      file.write(this.#random.bytes(200), position + this.#random.below(3_800));
    }
    file.commitTo(Infinity);
  }

  async #heldBySoundDisks(drawn: readonly Fate[]): Promise<ReadonlySet<string>> {
    const held = new Set<string>();
    for (const [at, { drive }] of this.#machines.entries()) {
      if (drawn[at] !== "kept" && drawn[at] !== "set back") continue;
      const alone = new World({ seed: at, onEnd: () => undefined });
      const machine = alone.addMachine("alone");
      machine.drive = copyOf(drive);
      machine.flags = flagsOf(machine, ["--force-new-cluster"]);
      void machine.boot();
      const { keys } = await this.#read(alone, machine);
      for (const key of keys) if (this.#answered.has(key)) held.add(key);
      machine.kill();
    }
    return held;
  }

  /** All disks are brought to one machine, and the new ones back. @returns false when it was refused. */
  async #recover(drawn: readonly Fate[]): Promise<boolean> {
    const survivors = this.#machines.filter((_, at) => drawn[at] !== "destroyed");
    if (survivors.length === 0) return false;
    const refusal = await recoverMachines(this.#world, survivors);
    if (refusal === undefined) return true;
    const isDisputed = drawn.includes("database damaged") && refusal.includes("no version has a majority");
    if (!isDisputed && !refusal.includes("no source is usable")) this.#problems.push(refusal);
    return false;
  }

  async #check(survived: ReadonlySet<string>, old: VirtualDrive | undefined): Promise<void> {
    const [first, second, third] = this.#machines;
    for (const machine of [first, second]) void machine.boot();
    // The third one is still the old member: nobody may take it in.
    const own = third.drive;
    third.drive = old ?? own;
    void third.boot();
    const { keys, revision } = await this.#read(this.#world, first);
    const lost = [...survived].filter((key) => !keys.has(key));
    if (lost.length > 0) this.#problems.push(`answered writes are lost, although a disk held them: ${lost.join(", ")}`);
    const newest = Math.max(0, ...this.#answered.values());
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
      return await world.scheduler.run(this.#ask(world, client, world.nowMs + patienceMs));
    } catch (error) {
      this.#problems.push(
        `${machine.name} does not serve: ${String(error)}; ${machine.log.lines(0).slice(-3).join("; ")}`,
      );
      return { keys: new Set(), revision: Infinity };
    } finally {
      client.close();
    }
  }

  async #ask(world: World, client: Client, giveUpMs: number): Promise<{ keys: ReadonlySet<string>; revision: number }> {
    const request = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), keysOnly: true };
    for (;;) {
      try {
        const { kvs, header } = await client.call(methods.range, request, { timeoutMs: callMs });
        return { keys: new Set(kvs.map(({ key }) => Buffer.from(key).toString())), revision: Number(header?.revision) };
      } catch (error) {
        if (world.nowMs > giveUpMs) throw error;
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
