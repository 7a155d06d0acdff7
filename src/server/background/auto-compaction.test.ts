import { beforeEach, describe, expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { createStderrLogger } from "../../platform/node/index.ts";
import { EtcdError } from "../../wire/errors.ts";
import { type AutoCompactorOptions, startAutoCompaction } from "./auto-compaction.ts";

const MINUTE_MS = 60_000;

let clock: ManualClock;
let revision: number;
let isLeader: boolean;
let compacted: number[];
let compactError: EtcdError | undefined;
let options: AutoCompactorOptions;

beforeEach(() => {
  clock = new ManualClock();
  revision = 1;
  isLeader = true;
  compacted = [];
  compactError = undefined;
  options = {
    clock,
    log: createStderrLogger("fatal"),
    currentRevision: () => revision,
    isLeader: () => isLeader,
    compact: (at, callback) => {
      compacted.push(at);
      callback(compactError);
    },
  };
});

/** Advances the clock, with one new revision per minute. */
function minutes(count: number): void {
  for (let minute = 0; minute < count; minute++) {
    clock.advance(MINUTE_MS);
    revision++;
  }
}

describe("periodic", () => {
  test("the duration of a compaction does not lengthen the period", () => {
    const times: number[] = [];
    const compact: AutoCompactorOptions["compact"] = (_, callback) => {
      times.push(clock.monotonic() / MINUTE_MS);
      clock.setTimer(() => callback(undefined), 5);
    };
    startAutoCompaction({ mode: "periodic", retentionMs: 10 * MINUTE_MS }, { ...options, compact });
    minutes(35);
    expect(times).toEqual([10, 20, 30]);
  });

  test("retains the history of the retention period and compacts once per period", () => {
    startAutoCompaction({ mode: "periodic", retentionMs: 10 * MINUTE_MS }, options);
    minutes(9);
    expect(compacted).toEqual([]);
    minutes(1);
    expect(compacted).toEqual([1]);
    minutes(9);
    expect(compacted).toEqual([1]);
    minutes(1);
    // As in etcd the sample is one interval older than the retention.
    expect(compacted).toEqual([1, 9]);
  });

  test("with a retention of more than an hour compacts every hour", () => {
    startAutoCompaction({ mode: "periodic", retentionMs: 180 * MINUTE_MS }, options);
    minutes(179);
    expect(compacted).toEqual([]);
    minutes(61);
    expect(compacted).toEqual([1, 54]);
  });

  test("retries at the next sample after a failure, and treats 'compacted' as success", () => {
    compactError = new EtcdError("timeout");
    startAutoCompaction({ mode: "periodic", retentionMs: 10 * MINUTE_MS }, options);
    minutes(12);
    expect(compacted).toHaveLength(3);
    compactError = new EtcdError("compacted");
    minutes(1);
    expect(compacted).toHaveLength(4);
    minutes(9);
    expect(compacted).toHaveLength(4);
  });

  test("does not compact while the revision is unchanged or on a follower", () => {
    startAutoCompaction({ mode: "periodic", retentionMs: 10 * MINUTE_MS }, options);
    clock.advance(60 * MINUTE_MS);
    expect(compacted).toEqual([1]);
    isLeader = false;
    minutes(60);
    expect(compacted).toEqual([1]);
  });
});

describe("revision", () => {
  test("retains the latest revisions and checks every five minutes", () => {
    startAutoCompaction({ mode: "revision", retentionRevisions: 100 }, options);
    revision = 100;
    clock.advance(5 * MINUTE_MS);
    expect(compacted).toEqual([]);
    revision = 150;
    clock.advance(5 * MINUTE_MS);
    clock.advance(5 * MINUTE_MS);
    expect(compacted).toEqual([50]);
    revision = 151;
    clock.advance(5 * MINUTE_MS);
    expect(compacted).toEqual([50, 51]);
  });
});

test("mode off starts no timer", () => {
  expect(startAutoCompaction({ mode: "off" }, options)).toBeUndefined();
});
