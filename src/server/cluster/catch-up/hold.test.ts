import { expect, test } from "vitest";
import { databaseScanMs, snapshotResponseMs } from "../../../peer/limits.ts";
import { Hold, type HoldFacts } from "./hold.ts";

const [MB, GB] = [1e6, 1e9];

interface Case {
  readonly databaseBytes: number;
  readonly transferSeconds: number;
  readonly installSeconds: number;
  /** Per second, once the snapshot is installed. */
  readonly takenBytes: number;
  readonly entryBytes?: number;
  readonly isSilent?: boolean;
}

/** Clients write 7 MB/s. @returns how and when the hold ends, and its highest lag. */
function run({ databaseBytes, transferSeconds, installSeconds, takenBytes, entryBytes = 1000, isSilent }: Case) {
  const hold = new Hold({ index: 0, bytes: 0 }, { index: 0, bytes: 0 }, true, 0, 5000);
  for (let second = 1, peakBytes = 0; second < 1e5; second++) {
    const end = { index: (second * 7 * MB) / entryBytes, bytes: second * 7 * MB };
    const taken = (Math.max(0, second - transferSeconds - installSeconds) * takenBytes) / entryBytes;
    const match = Math.min(end.index, taken);
    const outcome = hold.check({
      nowMs: second * 1000,
      progress: { state: second <= transferSeconds ? "snapshot" : "replicate", match, next: match + 1 },
      end,
      firstIndex: end.index - (24 * MB) / entryBytes,
      databaseBytes,
      replayBytesMax: () => Math.max(databaseBytes, 48 * MB),
      receivedBytes: isSilent === true ? 0 : second,
    });
    peakBytes = Math.max(peakBytes, hold.lagBytes);
    if (outcome !== undefined) return { outcome, second, peakBytes };
  }
  return undefined;
}

const large = { databaseBytes: 8 * GB, transferSeconds: 160, installSeconds: 320 };
const small = { databaseBytes: MB, transferSeconds: 1, installSeconds: 1 };

test.each([50 * MB, 10 * MB, 7.1 * MB])("a follower that takes %d bytes a second catches up", (takenBytes) => {
  const slowLink = { databaseBytes: 50 * MB, transferSeconds: 100, installSeconds: 200 };
  for (const shape of [large, small, slowLink]) expect(run({ ...shape, takenBytes })?.outcome).toBe("caught-up");
});

test.each([
  ["snapshot", undefined],
  ["probe", "not-installed"],
] as const)("a rejection in the state %s has the outcome %s", (state, outcome) => {
  const end = { index: 100, bytes: 0 };
  const hold = new Hold(end, end, true, 0, 5000);
  const progress = { state, match: 0, next: 1 };
  const sizes = { databaseBytes: MB, replayBytesMax: () => MB, receivedBytes: 0 };
  expect(hold.check({ nowMs: 1000, progress, end, firstIndex: 90, ...sizes })).toBe(outcome);
});

/** Each entry has 1 MB. The leader has the last five in memory, and the follower may replay ten. */
function factsAt(second: number, match: number, lastIndex: number): HoldFacts {
  return {
    nowMs: second * 1000,
    progress: { state: "replicate", match, next: match + 1 },
    end: { index: lastIndex, bytes: lastIndex * MB },
    firstIndex: lastIndex - 4,
    databaseBytes: GB,
    replayBytesMax: () => 10 * MB,
    receivedBytes: second,
  };
}

test("the lag of a follower includes the entries from before its hold", () => {
  const hold = new Hold({ index: 0, bytes: 0 }, { index: 8, bytes: 8 * MB }, false, 0, 5000);
  expect([hold.check(factsAt(1, 4, 14)), hold.lagBytes]).toEqual([undefined, 10 * MB]);
  expect(hold.check(factsAt(2, 4, 15))).toBe("too-slow");
});

test.each([
  { follower: "slow", lagEntries: 30, isKept: true },
  { follower: "slow", lagEntries: 20, isKept: false },
  { follower: "stopped", lagEntries: 30, isKept: false },
])("a $follower follower with $lagEntries catch-up entries is kept as by etcd: $isKept", (each) => {
  const hold = new Hold({ index: 0, bytes: 0 }, { index: 8, bytes: 8 * MB }, false, 0, each.lagEntries);
  const replayBytesMax: HoldFacts["replayBytesMax"] = ({ isKeptByEtcd }) => (isKeptByEtcd ? GB : 10 * MB);
  expect(hold.check({ ...factsAt(1, 1, 10), replayBytesMax })).toBeUndefined();
  const outcome = hold.check({ ...factsAt(7, each.follower === "slow" ? 2 : 1, 30), replayBytesMax });
  expect(outcome).toBe(each.isKept ? undefined : "too-slow");
});

test("a receiver may lag further than other followers only until it has caught up", () => {
  const start = { index: 0, bytes: 0 };
  const hold = new Hold(start, start, true, 0, 5000);
  const outcomes = [factsAt(1, 0, 20), factsAt(2, 1, 50), factsAt(3, 50, 51), factsAt(4, 50, 61)];
  expect(outcomes.map((facts) => hold.check(facts))).toEqual([undefined, undefined, undefined, "too-slow"]);
});

test("a follower whose next entries are in memory is not given up, even if the database is full", () => {
  const hold = new Hold({ index: 0, bytes: 0 }, { index: 8, bytes: 8 * MB }, false, 0, 5000);
  const progress = { state: "replicate", match: 0, next: 6 } as const;
  expect(hold.check({ ...factsAt(1, 0, 9), progress, replayBytesMax: () => 0 })).toBeUndefined();
});

test("a follower that is slower than the writes is given up once a snapshot is cheaper", () => {
  const result = run({ ...large, takenBytes: 5 * MB });
  expect(result?.outcome).toBe("too-slow");
  expect(result?.peakBytes).toBeGreaterThan(8 * GB);
  expect(result?.peakBytes).toBeLessThan(8.1 * GB);
  expect(run({ ...small, takenBytes: 5 * MB })).toMatchObject({ outcome: "too-slow", second: 34 });
});

test("large entries do not let a slow follower lag further", () => {
  expect(run({ ...small, takenBytes: 2 * MB, entryBytes: MB })?.peakBytes).toBeLessThan(250 * MB);
});

test("a long installation is not given up while etcd would have its entries", () => {
  const result = run({ ...small, installSeconds: 700, takenBytes: 50 * MB, entryBytes: MB });
  expect(result?.outcome).toBe("caught-up");
});

test("a silent follower is given up after the time that a restart takes", () => {
  const silent = { takenBytes: 0, entryBytes: MB, isSilent: true };
  expect(run({ ...small, ...silent })).toMatchObject({ outcome: "no-response", second: 32 });
  expect(run({ ...large, ...silent })).toMatchObject({ outcome: "no-response", second: 160 + 30 + 800 });
});

test.each([2, 16, 64])("the timeouts allow for verifying a snapshot of %d GiB at 25 MB/s", (gibibytes) => {
  const size = gibibytes * 2 ** 30;
  const scanMs = size / 25_000;
  const witnessMs = 7000 + databaseScanMs(size);
  expect(witnessMs).toBeGreaterThan(scanMs);
  expect(snapshotResponseMs(size)).toBeGreaterThan(2 * scanMs + 3 * witnessMs);
});
