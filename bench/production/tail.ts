/** `--tail`: what the members were doing during the slowest 1 % of the requests. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { print } from "../report.ts";
import type { Contender } from "../servers.ts";
import type { Interval } from "./loads.ts";
import { sampleV8Threads } from "./v8-threads.ts";

export type Activity = readonly [name: string, ...Interval];

const dumpTimeoutMs = 10_000;

export class TailTrace {
  readonly #folder: string;
  #stopSampling = (): Activity[] => [];

  constructor(base: string) {
    this.#folder = mkdtempSync(join(base, "trace-"));
  }

  traced(contender: Contender): Contender {
    const tracer = new URL("production-tracer.mjs", import.meta.url).href;
    const variables = [`QUORATE_BENCH_TRACE=${this.#folder}`, `NODE_OPTIONS=--import=${tracer}`];
    return { ...contender, command: "env", args: [...variables, contender.command, ...contender.args] };
  }

  /** Call before each load. */
  begin(pids: readonly number[]): void {
    this.#stopSampling = sampleV8Threads(pids);
  }

  /** Prints how much of the slow requests' time each activity covers on any member, and how much of all time. */
  async explain(slowest: readonly Interval[], pids: readonly number[]): Promise<void> {
    const activities = [this.#stopSampling(), ...(await Promise.all(pids.map((pid) => this.#take(pid))))].flat();
    const span: Interval = [Math.min(...slowest.map(([start]) => start)), Math.max(...slowest.map(([, end]) => end))];
    const row = (name: string, chosen: readonly Activity[]): string[] => {
      const busy = union(chosen.map(([, ...interval]) => interval));
      return [`  ${name}`, percent(coverage(slowest, busy)), percent(coverage([span], busy))];
    };
    const byName = [...new Set(activities.map(([name]) => name))].sort().map((name) =>
      row(
        name,
        activities.filter(([other]) => other === name),
      ),
    );
    print([
      ["  activity on any member", "of the slowest 1 %", "of all time"],
      ...byName,
      row("any of them", activities),
    ]);
  }

  remove(): void {
    this.#stopSampling();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #take(pid: number): Promise<Activity[]> {
    const path = join(this.#folder, `${pid}.json`);
    process.kill(pid, "SIGUSR2");
    for (const deadline = performance.now() + dumpTimeoutMs; !existsSync(path); await sleep(20)) {
      if (performance.now() > deadline) throw new Error(`member ${pid} wrote no trace`);
    }
    const activities = JSON.parse(readFileSync(path, "utf8")) as Activity[];
    rmSync(path);
    return activities;
  }
}

/** Disjoint intervals in ascending order. */
function union(intervals: readonly Interval[]): Interval[] {
  const merged: [number, number][] = [];
  for (const [start, end] of intervals.toSorted((a, b) => a[0] - b[0])) {
    const last = merged.at(-1);
    if (last !== undefined && start <= last[1]) last[1] = Math.max(last[1], end);
    else merged.push([start, end]);
  }
  return merged;
}

/** The share of the time in `intervals` that lies in `busy`, whose intervals are disjoint. */
function coverage(intervals: readonly Interval[], busy: readonly Interval[]): number {
  let covered = 0;
  let total = 0;
  for (const [start, end] of intervals) {
    total += end - start;
    for (const [from, to] of busy) covered += Math.max(0, Math.min(end, to) - Math.max(start, from));
  }
  return covered / total;
}

function percent(share: number): string {
  return `${(share * 100).toFixed(0)} %`;
}
