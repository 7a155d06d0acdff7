/**
 * Silent corruption combined with repair and recovery. A bit flips in the database file of a running member; then another
 * member needs a copy of the data, or the whole cluster is recovered. The wrong value must never spread to another member.
 */
import { describeDisks } from "../../src/cli/quorate/recover/report.ts";
import { methods } from "../../src/client/methods.ts";
import { formatId } from "../../src/membership/member.ts";
import { SeededRandom, VirtualClock, VirtualDisk } from "../../src/platform/virtual/index.ts";
import { flipBit } from "../../test/support/flip-bit.ts";
import { get } from "../../test/support/member.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { flagsOf, initialClusterOf, recoverMachines } from "./recover-machines.ts";

const incidents = ["corrupt database", "lost database", "corrupt WAL", "lagging follower", "quorum loss"] as const;
type Incident = (typeof incidents)[number];

const database = `${dataDir}/member/snap/db`;
const wal = `${dataDir}/member/wal/0000000000000000-0000000000000000.wal`;
const flags = ["--quorate-repair", "--snapshot-count=10", "--snapshot-catchup-entries=2"];
const timeoutMs = 40_000;
const snapshotRejected = "rejected a snapshot";

/** Ten consecutive seeds cover every incident, with the flipped bit on the leader and on a follower. @returns the violations. */
export function simulateBitFlip(seed: number): Promise<readonly string[]> {
  return new BitFlipRun(seed).run(incidents[seed % incidents.length], seed % 10 < incidents.length);
}

class BitFlipRun {
  readonly #random: SeededRandom;
  readonly #world: World;
  readonly #values: string[] = [];
  readonly #violations: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#world = new World({
      seed,
      onEnd: ({ name }, ending) => {
        if (ending.kind === "bug") this.#violations.push(`${name} crashed: ${String(ending.error)}`);
      },
    });
    const size = this.#random.below(4) === 0 ? 5 : 3;
    for (let number = 1; number <= size; number++) this.#world.addMachine(`m${number}`);
  }

  async run(incident: Incident, isOnLeader: boolean): Promise<readonly string[]> {
    const { machines } = this.#world;
    for (const machine of machines)
      machine.flags = flagsOf(machine, [...flags, `--initial-cluster=${initialClusterOf(machines)}`]);
    await this.#boot(machines);
    const leader = machines.find(({ member }) => member?.raft.isLeader) ?? machines[0];
    const [victim, follower] = machines.filter((machine) => machine !== leader);
    const [corrupt, intact] = isOnLeader ? [leader, follower] : [follower, leader];
    await this.#write(leader, 20 + this.#random.below(100));
    // The WAL need not show the last entry as committed.
    const flipped = this.#values[this.#random.below(this.#values.length - 2)];
    if (this.#random.below(2) === 0) victim.kill();
    else victim.powerFail();
    await this.#write(leader, incident === "lagging follower" ? 120 : this.#random.below(20));
    flipBit(this.#disk(corrupt), database, flipped);
    if (incident === "quorum loss") await this.#recover([corrupt, intact, victim].slice(0, 2 + this.#random.below(2)));
    else await this.#repair(incident, victim, corrupt, intact);
    for (const machine of machines) machine.kill();
    return this.#violations.map((violation) => `${incident}, bit flipped on ${corrupt.name}: ${violation}`);
  }

  async #repair(incident: Incident, victim: Machine, corrupt: Machine, intact: Machine): Promise<void> {
    const { scheduler, machines } = this.#world;
    const wasLeaderCorrupt = corrupt.member?.raft.isLeader === true;
    this.#corrupt(victim, incident);
    void victim.boot();
    await scheduler.runFor(3_000);
    // The operator moves a corrupt leader whose snapshot is rejected, as `doctor` advises. An intact leader needs no operator.
    await this.#until(() => victim.isServing || hasLogged(victim, snapshotRejected));
    const rejections = victim.log.lines().filter((line) => line.includes(snapshotRejected));
    const corruptId = formatId(corrupt.member?.memberId ?? 0n);
    if (rejections.some((line) => !new RegExp(`sender-id\\W+${corruptId}`).test(line)))
      this.#violations.push(`${victim.name} rejected the snapshot of an intact leader`);
    if (rejections.length > 0 && corrupt.member?.raft.isLeader === true && intact.member !== undefined) {
      await scheduler.run(corrupt.member.moveLeader(intact.member.memberId));
    }
    await this.#boot([victim]);
    this.#check([victim]);
    if (this.#violations.length > 0) return;
    if (incident !== "lagging follower") this.#expectLogged(victim, "of this member cannot be used");
    else if (wasLeaderCorrupt) this.#expectLogged(victim, snapshotRejected);
    // The repaired member must help to outvote the corrupt member, not the intact one.
    for (const machine of [intact, corrupt]) {
      await this.#until(() => machines.every(({ member }) => member?.raft.isLearner === false));
      await scheduler.run(machine.stop());
      machine.flags = [...machine.flags, "--feature-gates=InitialCorruptCheck=true"];
      await this.#boot([machine]);
    }
    this.#expectLogged(corrupt, "found data inconsistency");
    this.#check(machines);
  }

  #expectLogged(machine: Machine, text: string): void {
    if (!hasLogged(machine, text))
      this.#violations.push(`the fault was not detected: ${machine.name} did not log "${text}"`);
  }

  #corrupt(machine: Machine, incident: Incident): void {
    const disk = this.#disk(machine);
    if (incident === "corrupt WAL") flipBit(disk, wal, this.#values[0]);
    if (incident === "lost database") disk.remove(database);
    if (incident !== "corrupt database") return;
    const file = disk.open(database, "write");
    file.writeSync(this.#random.bytes(8192), 0);
    file.close();
  }

  /** The first survivor has the flipped bit. */
  async #recover(survivors: readonly Machine[]): Promise<void> {
    const { machines } = this.#world;
    for (const machine of machines) machine.powerFail();
    const rejection = await recoverMachines(this.#world, survivors, (findings) => {
      if (!describeDisks(findings).includes(`/${survivors[0].name}/member/snap/db differs from`))
        this.#violations.push("the fault was not detected: the recovery reported no difference");
    });
    if (rejection !== undefined) this.#violations.push(rejection);
    await this.#boot(machines);
    this.#check(machines);
  }

  /** Writes new keys and waits for the backend commit. The first call also compacts. */
  async #write({ clientUrl }: Machine, count: number): Promise<void> {
    const { scheduler } = this.#world;
    const { client } = this.#world.connect([clientUrl]);
    const isFirst = this.#values.length === 0;
    for (let written = 0; written < count; written++) {
      const number = this.#values.length;
      this.#values.push(`value-${number}.`);
      const request = { key: Buffer.from(`key-${number}`), value: Buffer.from(this.#values[number]) };
      await scheduler.run(client.call(methods.put, request, { timeoutMs }));
    }
    if (isFirst)
      await scheduler.run(
        client.call(methods.compact, { revision: BigInt(2 + this.#random.below(count - 1)) }, { timeoutMs }),
      );
    client.close();
    await scheduler.runFor(500);
  }

  #check(machines: readonly Machine[]): void {
    for (const { name, member, log, platform } of machines) {
      const wrong =
        member === undefined || platform === undefined
          ? -1
          : this.#values.findIndex((value, number) => readValue(platform.disk, member, `key-${number}`) !== value);
      if (member === undefined) this.#violations.push(`${name} does not serve: ${log.lines().slice(-2).join("; ")}`);
      else if (wrong >= 0) this.#violations.push(`${name} serves a wrong value for key-${wrong}`);
    }
  }

  async #boot(machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) void machine.boot();
    await this.#until(() => machines.every(({ isServing, isUp }) => isServing || !isUp));
  }

  async #until(condition: () => boolean): Promise<void> {
    const deadlineMs = this.#world.nowMs + timeoutMs;
    while (!condition() && this.#world.nowMs < deadlineMs) await this.#world.scheduler.runFor(100);
  }

  #disk({ drive }: Machine): VirtualDisk {
    return new VirtualDisk(drive, new VirtualClock(this.#world.scheduler));
  }
}

function hasLogged({ log }: Machine, text: string): boolean {
  return log.lines().some((line) => line.includes(text));
}

/** The check reads outside of any request, so it may block. */
function readValue(disk: VirtualDisk, ...args: Parameters<typeof get>): ReturnType<typeof get> {
  const { onBlockingRead } = disk;
  disk.onBlockingRead = undefined;
  try {
    return get(...args);
  } finally {
    disk.onBlockingRead = onBlockingRead;
  }
}
