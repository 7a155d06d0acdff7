import { expect, test } from "vitest";
import { sleep } from "../platform/sleep.ts";
import { Scheduler, VirtualClock } from "../platform/virtual/index.ts";
import { EtcdError } from "../wire/errors.ts";
import { HashCollector, type HashTarget, ScanOmitted, SMALL_DATABASE_BYTES_MAX } from "./collector.ts";

const timeoutMs = 1_000;
const large = { databaseBytes: SMALL_DATABASE_BYTES_MAX + 1 };
const quorate = { isUpstream: () => Promise.resolve(false) };

/** Members whose scans take 100 ms. `scans` lists them as `ID@start`. */
function setUp() {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const startMs = clock.monotonic();
  const collector = new HashCollector(clock);
  const scans: string[] = [];
  const member = (id: number, overrides: Partial<HashTarget> = {}): HashTarget => ({
    id: BigInt(id),
    isLeader: id === 1,
    databaseBytes: SMALL_DATABASE_BYTES_MAX,
    timeoutMs,
    isUpstream: () => Promise.resolve(true),
    async hashKv(revision) {
      scans.push(`${id}@${Math.round(clock.monotonic() - startMs)}`);
      await sleep(clock, 100);
      return { hash: 7, currentRevision: revision, hashRevision: revision, compactRevision: -1 };
    },
    ...overrides,
  });
  const timeOut = (): Promise<never> => sleep(clock, timeoutMs).then(() => Promise.reject(new Error("timeout")));
  const collect = (targets: readonly HashTarget[], mayScan = false) =>
    scheduler.run(collector.collect(targets, { revision: 5, mayScan }));
  return { scheduler, collector, scans, member, timeOut, collect };
}

test("upstream members scan in turn with the leader last, and quorate members concurrently", async () => {
  const { scans, member, collect } = setUp();
  const responses = await collect([member(1), member(2), member(3), member(4, quorate), member(5, quorate)]);
  expect(scans.toSorted()).toEqual(["1@200", "2@0", "3@100", "4@0", "5@0"]);
  expect(responses.map(({ target }) => target.id)).toEqual([1n, 2n, 3n, 4n, 5n]);
});

test("concurrent comparisons do not scan two upstream members concurrently", async () => {
  const { scheduler, collector, scans, member } = setUp();
  await scheduler.run(Promise.all([2, 3].map((id) => collector.collect([member(id)], { revision: 5, mayScan: true }))));
  expect(scans).toEqual(["2@0", "3@100"]);
});

test("a large upstream member scans only with permission", async () => {
  const { scans, member, collect } = setUp();
  const [omitted] = await collect([member(1, large), member(2, { ...large, ...quorate })]);
  expect(omitted.error).toBeInstanceOf(ScanOmitted);
  await collect([member(1, large)], true);
  expect(scans).toEqual(["2@0", "1@100"]);
});

test("a timeout suspends upstream scans, also those of the next comparison", async () => {
  const { scheduler, scans, member, timeOut, collect } = setUp();
  await collect([member(1), member(2, { hashKv: timeOut }), member(3)]);
  await collect([member(3), member(4, quorate)]);
  expect(scans).toEqual(["4@1000"]);
  await scheduler.runFor(10 * timeoutMs);
  expect((await collect([member(3)]))[0].hash?.hash).toBe(7);
});

test("a dead or compacted member does not prevent the scans of the others", async () => {
  const { scans, member, timeOut, collect } = setUp();
  const compacted = { hashKv: () => Promise.reject(new EtcdError("compacted")) };
  const probe = timeOut();
  await collect([member(1), member(2, { isUpstream: () => probe }), member(3, compacted), member(4, quorate)]);
  expect(scans).toEqual(["4@0", "1@1000"]);
});
