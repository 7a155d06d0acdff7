/** Members whose scans take longer than the interval between compactions. Complete members, in virtual time. */
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { takeBackup } from "../../src/backup/take-backup.ts";
import { Wait } from "../../src/base/waits.ts";
import { HashJob } from "../../src/mvcc/hash.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { databaseScanMs } from "../../src/peer/limits.ts";
import type { Clock } from "../../src/platform/clock.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { flipBit } from "../support/flip-bit.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { addLearner } from "../support/virtual-learner.ts";

const database = "/etcd/member/snap/db";
const databaseBytes = 1_000_000;
const compactionIntervalMs = 2_000;
const voters = ["m1", "m2", "m3"];

let fleet: VirtualFleet;
afterEach(() => {
  vi.restoreAllMocks();
  fleet.close();
});

/** Three voters with a database, a writer and a compactor. */
async function start(compacts = true): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=50", "--snapshot-catchup-entries=120"]);
  const member = memberOf(fleet, "m1");
  await fleet.run(put(member, "pay", "AMOUNT-1000"));
  for (let number = 0; number < 200; number++)
    await fleet.run(put(member, `key-${number}`, "x".repeat(databaseBytes / 200)));
  await fleet.advance(6_000);
  const compact = (): Promise<unknown> => {
    const revision = BigInt(member.store.currentRevision - 1);
    return propose(member, "compaction", CompactionRequest.encode({ revision, physical: false }).finish());
  };
  member.lifecycle.every(130, () => void put(member, "counter", "x").catch(() => undefined));
  if (compacts) member.lifecycle.every(compactionIntervalMs, () => void compact().catch(() => undefined));
}

/** A read that takes `delayMs`. */
class SlowRead extends Wait {
  isDone = false;
  readonly error = undefined;
  readonly #done: Promise<void>;

  constructor(clock: Clock, delayMs: number) {
    super();
    this.#done = sleep(clock, delayMs).then(() => void (this.isDone = true));
  }

  begin(resume: () => void): void {
    void this.#done.then(resume);
  }

  release(): void {}
}

/** Each HashKV scan of every member takes `scanMs`. */
function slowDown(scanMs: number): void {
  const { clock } = fleet.outside();
  const { run, advance } = Object.getOwnPropertyDescriptors(HashJob.prototype);
  const waited = new WeakSet<HashJob>();
  vi.spyOn(HashJob.prototype, "run").mockImplementation(function* (this: HashJob, meter) {
    yield new SlowRead(clock, scanMs);
    return yield* run.value!.call(this, meter);
  });
  vi.spyOn(HashJob.prototype, "advance").mockImplementation(function* (this: HashJob, rows) {
    if (!waited.has(this)) yield new SlowRead(clock, scanMs);
    waited.add(this);
    return yield* advance.value!.call(this, rows);
  });
}

async function until(condition: () => boolean, limitMs: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < limitMs && !condition(); waitedMs += 500) await fleet.advance(500);
  expect(condition()).toBe(true);
}

function backUp(name: string): ReturnType<typeof takeBackup> {
  const member = memberOf(fleet, name);
  const tool: BackupTool = {
    verify: (path, scratch) => drill(member.platform, path, join(scratch, "drill")),
    encrypt: () => Promise.reject(new Error("there is no recipient")),
  };
  const { signal } = new AbortController();
  const retention = { count: 1, ageMs: 0 };
  return fleet.run(takeBackup({ member, tool, signal, directory: "/backups", recipients: [], retention }));
}

test.each([
  { what: "spans a compaction", scanMs: 1.5 * compactionIntervalMs, compacts: true },
  { what: "times out on receipt", scanMs: 7_000 + 3 * databaseScanMs(databaseBytes), compacts: false },
])("a learner verifies its snapshot and promotes itself, although every scan $what", async ({ scanMs, compacts }) => {
  await start(compacts);
  slowDown(scanMs);
  const learner = fleet.machine("m4");
  for (const name of voters) fleet.internet.bandwidth(fleet.machine(name).host, learner.host).bytesPerMs = 300;
  await fleet.run((await addLearner(fleet, ["--quorate-auto-promote"])).started);
  expect(memberOf(fleet, "m4").integrity.isVerified).toBe(false);
  await until(() => learner.hasLogged("promoted this learner"), 60_000);
});

test("a backup is compared with the peers, although they compact before it is complete", async () => {
  await start();
  slowDown(1.5 * compactionIntervalMs);
  expect((await backUp("m2")).facts).not.toHaveProperty("uncompared");
  for (const name of ["m1", "m3"]) flipBit(fleet.diskOf(name), database, "AMOUNT-1000");
  await expect(backUp("m2")).rejects.toThrow("differs from that of a majority");
});
