/** Measures consecutive steps. Each begins where the previous one ended, so every request belongs to a step. */
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import type { Cluster } from "./cluster.ts";
import type { ControlPlane } from "./control-plane.ts";
import type { StepResult } from "./job.ts";
import type { Load } from "./load.ts";

/** Clients reconnect for a while after the members are healthy. */
const settleMs = 3_000;

type Counters = Pick<StepResult, "seconds" | "requests" | "serverErrors" | "elections" | "lostLeases" | "relists">;

export class Recorder {
  readonly steps: StepResult[] = [];
  readonly #cluster: Cluster;
  readonly #controlPlane: ControlPlane;
  readonly #load: Load;
  #previous: Counters | undefined;

  constructor(cluster: Cluster, controlPlane: ControlPlane, load: Load) {
    this.#cluster = cluster;
    this.#controlPlane = controlPlane;
    this.#load = load;
  }

  async measure(name: string, action: () => Promise<unknown>): Promise<void> {
    const before = this.#previous ?? (await this.#readCounters());
    this.#cluster.log(`step: ${name}`);
    await action();
    await setTimeout(settleMs);
    await this.#load.drain();
    const after = await this.#readCounters();
    this.#previous = after;
    const increase = (counter: keyof Counters): number => Math.round(after[counter] - before[counter]);
    const requests = this.#load.requests.slice(before.requests, after.requests);
    const writes = requests.filter(({ isWrite, hasFailed }) => isWrite && !hasFailed);
    const timesMs = [before.seconds * 1000, ...writes.map(({ endMs }) => endMs), after.seconds * 1000];
    const step = {
      name,
      seconds: increase("seconds"),
      requests: requests.length,
      failed: requests.filter(({ hasFailed }) => hasFailed).length,
      serverErrors: increase("serverErrors"),
      outageMs: longest(timesMs.slice(1).map((timeMs, index) => timeMs - timesMs[index])),
      slowestMs: longest(requests.map(({ startMs, endMs }) => endMs - startMs)),
      elections: increase("elections"),
      lostLeases: increase("lostLeases"),
      relists: increase("relists"),
    };
    this.steps.push(step);
    console.log(`  ${name}: ${step.seconds} s, ${step.failed} of ${step.requests} requests failed`);
    this.#cluster.log(JSON.stringify(step));
    assert.ok(writes.length > 0, `no write was acknowledged during the step "${name}"`);
  }

  async #readCounters(): Promise<Counters> {
    return {
      elections: (await this.#cluster.leader()).term,
      serverErrors: await this.#controlPlane.serverErrors(),
      lostLeases: this.#controlPlane.lostLeases,
      relists: this.#load.watchers.flatMap(({ gaps }) => gaps).length,
      requests: this.#load.requests.length,
      seconds: performance.now() / 1000,
    };
  }
}

function longest(durationsMs: readonly number[]): number {
  return Math.round(durationsMs.reduce((a, b) => Math.max(a, b), 0));
}
