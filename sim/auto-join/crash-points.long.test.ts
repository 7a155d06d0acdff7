/** Ends a process at each disk operation of each auto-join procedure, and requires the procedure to complete. */
import { expect, test } from "vitest";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

const stride = process.env["QUORATE_SAMPLE"] === "1" ? 37 : 1;
const backup = ["--quorate-backup-url=s3://simulated/etcd", "--quorate-auto-join-restore"];

interface Procedure {
  readonly flags: readonly string[];
  /** Leaves the victim down, about to begin. */
  readonly prepare: (fleet: Fleet, victim: Machine) => Promise<void>;
  readonly victim: number;
}

async function form(fleet: Fleet): Promise<void> {
  fleet.start(...fleet.machines);
  await fleet.requireSettled();
  await fleet.runFor(3_000);
}

function empty(fleet: Fleet, machines: readonly Machine[]): void {
  for (const machine of machines) {
    fleet.halt(machine);
    fleet.wipe(machine);
  }
}

const bootstrap: Procedure["prepare"] = () => Promise.resolve();
const replace: Procedure["prepare"] = async (fleet, victim) => {
  await form(fleet);
  empty(fleet, [victim]);
};
const rejoin: Procedure["prepare"] = async (fleet, victim) => {
  await form(fleet);
  const id = victim.member?.memberId ?? 0n;
  fleet.halt(victim);
  await fleet.runFor(3_000);
  await fleet.world.scheduler.run(Promise.resolve(fleet.machines[0].member?.changes.remove(id)));
};
const restore: Procedure["prepare"] = async (fleet) => {
  await form(fleet);
  await fleet.runFor(3_000);
  empty(fleet, fleet.machines);
};

const procedures: Record<string, Procedure> = {
  "a bootstrap on the first member": { flags: [], prepare: bootstrap, victim: 0 },
  "a bootstrap on another member": { flags: [], prepare: bootstrap, victim: 2 },
  "a replacement": { flags: [], prepare: replace, victim: 1 },
  "a quarantine": { flags: ["--wal-dir=/wal"], prepare: rejoin, victim: 1 },
  "a restore on the first member": { flags: backup, prepare: restore, victim: 0 },
  "a restore on another member": { flags: [...backup, "--wal-dir=/wal"], prepare: restore, victim: 1 },
};

test.each(Object.entries(procedures))(
  "%s resumes after a power failure at any point",
  async (_, { flags, prepare, victim: position }) => {
    let crashes = 0;
    for (let operation = 1 + (position % stride); ; operation += stride) {
      const fleet = new Fleet({ seed: operation, size: 3, flags });
      const victim = fleet.machines[position];
      await prepare(fleet, victim);
      const [oldest] = [...fleet.acknowledged.values()].map((keys) => [...keys.keys()][0]);
      let isMidway = false;
      victim.powerFailAtOperation(operation, () => {
        isMidway = victim.boots === boots && !hasServed;
        fleet.restartSoon(victim);
      });
      fleet.start(...fleet.machines);
      const { boots } = victim;
      let hasServed = false;
      void victim.boot().then(() => (hasServed = victim.isServing));
      await fleet.requireSettled();
      await fleet.runFor(500);
      await fleet.requireSettled();
      // The power failure may come after the procedure, and cause an election during the first read.
      const witness = fleet.machines.at(position - 1) ?? victim;
      const read = (await fleet.keysOn(witness)) ?? (await fleet.requireSettled().then(() => fleet.keysOn(witness)));
      expect(read, `operation ${operation}`).toBeDefined();
      if (oldest !== undefined) expect(read?.keys).toContain(oldest);
      expect(await fleet.finish(), `operation ${operation}`).toEqual([]);
      if (!isMidway) break;
      crashes++;
    }
    expect(crashes * stride).toBeGreaterThan(20);
  },
  3_600_000,
);
