import { expect, test } from "vitest";
import { SeededRandom } from "../../../platform/virtual/index.ts";
import { StartProgress } from "./start-progress.ts";

function starting() {
  const files = { bytes: 0 };
  const link = {
    hasInbound: true,
    hadInbound: true,
    hasOutbound: true,
    isReceivingSnapshot: false,
    snapshotReceiveFailures: 0,
    receivedBytes: 0,
    dialError: undefined,
    snapshotError: undefined,
  };
  const member = {
    isReady: false,
    raft: { appliedIndex: 5, leaderId: 0n },
    counters: { snapshotsInstalling: 0 },
    lifecycle: { isStopping: false },
    peerLink: (id: bigint) => (id === 1n ? link : undefined),
  };
  const progress = new StartProgress(() => files.bytes);
  const after = ({ bytes = 0, entries = 0 }): boolean => {
    files.bytes += bytes;
    member.raft.appliedIndex += entries;
    return progress.hasAdvanced();
  };
  return { progress, member, link, after };
}

test("loading is progress, and polling small files is not", () => {
  const { after } = starting();
  expect(after({ bytes: 1 << 20 })).toBe(true);
  for (let poll = 0; poll < 100; poll++) expect(after({ bytes: 20_000 })).toBe(false);
});

test("without a leader, replaying the WAL is progress, and background reads are not", () => {
  const { progress, member, after } = starting();
  progress.follow(member);
  expect([after({ entries: 1 }), after({ bytes: 1 << 30 })]).toEqual([true, false]);
  member.lifecycle.isStopping = true;
  expect(after({ bytes: 1 << 30 })).toBe(true);
});

test("a snapshot is progress while its bytes move", () => {
  const { progress, member, link, after } = starting();
  progress.follow(member);
  member.raft.leaderId = 1n;
  link.isReceivingSnapshot = true;
  expect([after({ bytes: 4096 }), after({})]).toEqual([true, false]);
  link.isReceivingSnapshot = false;
  member.counters.snapshotsInstalling = 1;
  expect([after({ bytes: 4096 }), after({})]).toEqual([true, false]);
});

test.each([1, 2, 3, 4])("snapshot transfers that keep failing stop being progress: seed %i", (seed) => {
  const random = new SeededRandom(seed + Number(process.env["QUORATE_SEED"] ?? 0));
  const { progress, member, link, after } = starting();
  progress.follow(member);
  member.raft.leaderId = 1n;
  const attempts = Array.from({ length: 10 }, () => {
    link.isReceivingSnapshot = true;
    const samples = Array.from({ length: 1 + (random.uint32() % 50) }, () => after({ bytes: 1 + random.uint32() }));
    link.isReceivingSnapshot = false;
    link.snapshotReceiveFailures++;
    if (random.float() < 0.5) expect(after({ bytes: random.uint32() })).toBe(false);
    return [...new Set(samples)];
  });
  expect(attempts).toEqual([[true], [true], [true], ...Array.from({ length: 7 }, () => [false])]);
  // A transfer has succeeded at last.
  member.counters.snapshotsInstalling = 1;
  expect(after({ bytes: 4096 })).toBe(true);
});

test("applied entries are progress only while they lead to the member's publication", () => {
  const { progress, member, link, after } = starting();
  progress.follow(member);
  member.raft.leaderId = 1n;
  expect([after({ entries: 1 }), after({})]).toEqual([true, false]);
  link.hasInbound = false;
  expect(after({ entries: 1 })).toBe(false);
  link.hasInbound = true;
  member.isReady = true;
  expect(after({ entries: 1 })).toBe(false);
});
