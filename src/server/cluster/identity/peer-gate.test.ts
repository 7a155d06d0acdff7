import { expect, test } from "vitest";
import { VirtualClock } from "../../../platform/virtual/clock.ts";
import { Scheduler } from "../../../platform/virtual/scheduler.ts";
import type { Message } from "../../../wire/raft/types.ts";
import { type Admission, PeerGate } from "./peer-gate.ts";

const peerId = 2n;

function startGate() {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const checks: ((admission: Admission) => void)[] = [];
  const released: [index: number, isAdmitted: boolean][] = [];
  const gate = new PeerGate({
    clock,
    after: (ms, action) => void clock.setTimer(action, ms),
    check: () => new Promise((resolve) => checks.push(resolve)),
    release: ({ index }, _isIncoming, isAdmitted) => void released.push([index, isAdmitted]),
  });
  const send = (index: number): boolean => gate.hold(peerId, { index, entries: [] } as unknown as Message, false);
  return { scheduler, gate, checks, released, send };
}

test.each(["connected", "restartSlowCheck"] as const)(
  "%s replaces a check that hangs, and ignores its verdict",
  async (event) => {
    const { scheduler, gate, checks, released, send } = startGate();
    send(1);
    await scheduler.runFor(1000);
    gate[event](peerId);
    send(2);
    await scheduler.runFor(1);
    checks[0]("open");
    await scheduler.runFor(1);
    expect(gate.isOpen(peerId)).toBe(false);
    checks[1]("open");
    await scheduler.runFor(1);
    expect(released).toEqual([
      [1, false],
      [2, true],
    ]);
  },
);

test("a check that began shortly before the peer returned is replaced once it is slow", async () => {
  const { scheduler, gate, checks } = startGate();
  gate.checkIfDue(peerId);
  await scheduler.runFor(600);
  gate.connected(peerId);
  await scheduler.runFor(399);
  expect(checks).toHaveLength(1);
  await scheduler.runFor(2);
  expect(checks).toHaveLength(2);
});

test("the second stream of a peer does not restart the check of the first", async () => {
  const { scheduler, gate, checks, released, send } = startGate();
  gate.connected(peerId);
  send(1);
  await scheduler.runFor(100);
  gate.connected(peerId);
  checks[0]("open");
  await scheduler.runFor(1);
  expect([checks.length, released]).toEqual([1, [[1, true]]]);
});
