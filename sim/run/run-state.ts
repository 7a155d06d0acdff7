/** The violations and the event log of one run, and the loop that advances virtual time until the first violation. */
import type { RaftInvariants } from "../checkers/raft-invariants.ts";
import type { Violation } from "../history/history.ts";
import type { World } from "../world/world.ts";

const sliceMs = 500;
const violationsMax = 20;

export class RunState {
  readonly violations: Violation[] = [];
  readonly eventLog: string[] = [];
  /** When the first violation was reported. */
  failedAtMs: number | undefined;
  /** Set when the members are shut down. They are not restarted after that, and the watchers and the operator stop. */
  isOver = false;
  /** The workloads run until then. */
  workloadEndMs = Infinity;
  readonly #world: World;
  readonly #raft: RaftInvariants;

  constructor(world: World, raft: RaftInvariants) {
    this.#world = world;
    this.#raft = raft;
  }

  get hasFailed(): boolean {
    return this.failedAtMs !== undefined;
  }

  report(violation: Violation): void {
    this.failedAtMs ??= this.#world.nowMs;
    if (this.violations.length < violationsMax) this.violations.push(violation);
  }

  /** Advances virtual time in slices until `isDone`, the time limit or a violation. */
  async runUntil(isDone: () => boolean, limitMs = Infinity): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + limitMs;
    while (!isDone() && !this.hasFailed && world.nowMs < endMs) {
      await world.scheduler.runFor(sliceMs);
      for (const violation of this.#raft.violations.splice(0)) this.report(violation);
    }
  }

  async runFor(durationMs: number): Promise<void> {
    const endMs = this.#world.nowMs + durationMs;
    await this.runUntil(() => this.#world.nowMs >= endMs);
  }

  /** Advances virtual time until `work` settles. @returns false on timeout or after a violation. */
  async runUntilSettled(work: Promise<unknown>, limitMs = 60_000): Promise<boolean> {
    let isSettled = false;
    void work.finally(() => (isSettled = true));
    await this.runUntil(() => isSettled, limitMs);
    return isSettled;
  }
}
