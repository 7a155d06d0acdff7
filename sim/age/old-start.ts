/** Makes a simulated run start old, and observes which boundaries it crosses. */
import { Scheduler, VirtualClock, VirtualDisk } from "../../src/platform/virtual/index.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import { type Age, uncrossed } from "./age.ts";
import { OldCounters } from "./old-counters.ts";
import { createOldDataDir } from "./old-data-dir.ts";

export class OldStart {
  readonly #age: Age;
  readonly #counters = new OldCounters();
  readonly #reached = { index: 0, monotonicMs: 0 };

  constructor(age: Age) {
    this.#age = age;
  }

  /** Every process and every connection starts with old counters, so a run crosses their boundaries many times. */
  install(): Undo[] {
    const age = this.#age;
    const reached = this.#reached;
    return [
      this.#counters.install(age),
      wrap(VirtualClock.prototype, "monotonic", function (this: VirtualClock, monotonic) {
        const nowMs = age.monotonicMs + monotonic.call(this);
        reached.monotonicMs = Math.max(reached.monotonicMs, nowMs);
        return nowMs;
      }),
      wrap(RaftLog.prototype, "append", function (this: RaftLog, append, entries) {
        reached.index = Math.max(reached.index, this.committed);
        return append.call(this, entries);
      }),
    ];
  }

  /** Takes none of the run's virtual time. */
  async fillDrive({ name, drive, flags, log }: Machine): Promise<void> {
    const valueOf = (flag: string) => flags.findLast((each) => each.startsWith(flag))?.slice(flag.length);
    const cluster = {
      name,
      initialCluster: valueOf("--initial-cluster=") ?? "",
      initialClusterToken: valueOf("--initial-cluster-token=") ?? "etcd-cluster",
    };
    const clock = new VirtualClock(new Scheduler());
    const created = createOldDataDir({ disk: new VirtualDisk(drive, clock), clock, log }, dataDir, cluster, this.#age);
    await Promise.all([created, clock.scheduler.runFor(60_000)]);
  }

  /** @param revision - the highest that a member has applied. */
  uncrossed(revision: number): string[] {
    return uncrossed(this.#age, { revision, ...this.#reached, ...this.#counters.reached });
  }
}
