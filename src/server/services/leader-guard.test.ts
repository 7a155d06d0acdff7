import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { Member } from "../contract/member.ts";
import { LeaderGuard } from "./leader-guard.ts";

function setUp() {
  const clock = new ManualClock();
  let changed = (): void => undefined;
  const raft = { leaderId: 1n };
  const member = {
    raft,
    config: { electionTimeoutMs: 1000 },
    platform: { clock },
    onLeadershipChange: (callback: () => void) => (changed = callback),
  } as unknown as Member;
  const guard = new LeaderGuard(member);
  const setLeader = (leaderId: bigint): void => {
    raft.leaderId = leaderId;
    changed();
  };
  return { clock, guard, lead: setLeader };
}

function stream(hasLeader: string | undefined) {
  const failures: unknown[] = [];
  let close = (): void => undefined;
  const call = {
    metadata: (name: string) => (name === "hasleader" ? hasLeader : undefined),
    onClose: (callback: () => void) => (close = callback),
    fail: (code: number, message: string) => failures.push([code, message]),
  } as unknown as StreamCall;
  return { call, failures, close: () => close() };
}

test("streams with `hasleader` fail at the third tick without a leader, and other streams continue", () => {
  const { clock, guard, lead: setLeader } = setUp();
  const [requiring, other, closed] = [stream("true"), stream(undefined), stream("true")];
  for (const { call } of [requiring, other, closed]) guard.track(call);
  closed.close();
  clock.advance(5700);
  setLeader(0n);
  clock.advance(2299);
  expect(requiring.failures).toEqual([]);
  clock.advance(1);
  expect(requiring.failures).toEqual([[14, "etcdserver: no leader"]]);
  expect(other.failures).toEqual([]);
  expect(closed.failures).toEqual([]);
});

test("no stream fails if a leader is elected in time", () => {
  const { clock, guard, lead: setLeader } = setUp();
  const { call, failures } = stream("true");
  guard.track(call);
  setLeader(0n);
  clock.advance(2000);
  setLeader(2n);
  clock.advance(10_000);
  expect(failures).toEqual([]);
});
