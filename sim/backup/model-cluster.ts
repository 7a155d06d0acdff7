/** A cluster of the backup model, with a record of every state that it had. */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { Member } from "../../src/server/contract/member.ts";
import type { ContinuousBackupCounters } from "../../src/server/contract/backup-counters.ts";
import { flagsOf, initialClusterOf } from "../run/recover-machines.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** Consecutive writes under a steady clock, and the revision after them. */
export interface Burst {
  readonly revision: number;
  /** By the members' clock. */
  readonly startMs: number;
  readonly endMs: number;
}

/** After each burst, so that a time can select the state between two. */
export const pauseMs = 200;
const timeoutMs = 30_000;

export class ModelCluster {
  readonly machines: readonly Machine[];
  readonly client: Client;
  readonly bursts: Burst[] = [];
  /** The keys below "k" from each revision on at which they changed. */
  readonly states: { readonly revision: number; readonly values: ReadonlyMap<string, string> }[] = [];
  /** In hex. Set by {@link boot}. */
  id = "";
  readonly #world: World;

  constructor(world: World, size: number, flags: readonly string[], wallOffsetMs: number) {
    this.#world = world;
    this.machines = Array.from({ length: size }, () => world.addMachine(`m${world.machines.length + 1}`));
    for (const machine of this.machines) {
      machine.flags = flagsOf(machine, [`--initial-cluster=${initialClusterOf(this.machines)}`, ...flags]);
      machine.wallOffsetMs = wallOffsetMs;
    }
    ({ client: this.client } = world.connect(this.machines.map(({ clientUrl }) => clientUrl)));
  }

  get members(): Member[] {
    return this.machines.flatMap(({ member }) => member ?? []);
  }

  get backups(): ContinuousBackupCounters[] {
    return this.machines.flatMap(({ backup }) => backup ?? []);
  }

  get revision(): number {
    return Math.max(...this.members.map(({ store }) => store.currentRevision));
  }

  get nowMs(): number {
    return this.members[0].platform.clock.now();
  }

  /** By the documented alerts that describe a state rather than an event. */
  get isHealthy(): boolean {
    const { backups } = this;
    return (
      backups.some(({ lagMs }) => lagMs === 0) &&
      backups.some(({ window }) => window !== undefined) &&
      backups.every(({ problems }) => problems.length === 0)
    );
  }

  /** Starts the members that are down, and waits for a leader. */
  async boot(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.boot()));
    while (!this.members.every(({ raft }) => this.members.some(({ memberId }) => memberId === raft.leaderId)))
      await this.#world.sleep(100);
    // After a restart, a write on a broken connection would have an unknown outcome.
    for (let count = 0; count < 2 * this.machines.length; count++)
      await this.client.call(methods.range, { key: Buffer.from("k") }, { timeoutMs });
    this.id = this.members[0].clusterId.toString(16);
  }

  valuesAt(revision: number): ReadonlyMap<string, string> {
    return this.states.findLast((state) => state.revision <= revision)?.values ?? new Map();
  }

  /** Deletes the key if `value` is undefined. */
  async write(key: string, value: string | undefined): Promise<void> {
    const values = new Map(this.valuesAt(Infinity));
    const request = { key: Buffer.from(key), value: Buffer.from(value ?? "") };
    const { header } = await (value === undefined
      ? this.client.call(methods.deleteRange, { key: request.key }, { timeoutMs })
      : this.client.call(methods.put, request, { timeoutMs }));
    if (value === undefined) values.delete(key);
    else values.set(key, value);
    this.states.push({ revision: Number(header?.revision), values });
  }

  async burst(work: () => Promise<void>): Promise<void> {
    const [startMs, before] = [this.nowMs, this.revision];
    await work();
    if (this.revision > before) this.bursts.push({ revision: this.revision, startMs, endMs: this.nowMs });
    await this.#world.sleep(pauseMs);
  }

  shiftClocks(byMs: number): void {
    for (const machine of this.machines) {
      machine.wallOffsetMs += byMs;
      if (machine.platform !== undefined) machine.platform.clock.wallOffsetMs = machine.wallOffsetMs;
    }
  }

  /** Ends the cluster for good. */
  kill(): void {
    this.client.close();
    for (const machine of this.machines) machine.kill();
  }
}
