import { expect, test } from "vitest";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { testPlatform } from "../../../../test/support/member.ts";
import { databaseScanMs, snapshotResponseMs } from "../../../peer/limits.ts";
import type { PeerTransport } from "../../../peer/transport.ts";
import type { SnapshotImage } from "../../../peer/types.ts";
import { createMessage, MessageType } from "../../../wire/raft/types.ts";
import { SnapshotSource, type SnapshotSourceParts } from "./snapshot-source.ts";

const GiB = 2 ** 30;
const minute = 60_000;
const receiverId = 2n;

/** A leader that appends one entry per millisecond, and has just sent a snapshot of `size` bytes. */
async function sendSnapshot(size: number) {
  const clock = new ManualClock();
  const receiver = { match: 0, isUp: true, inflights: { isFullByBytes: false } };
  const counters = { receivedBytes: 0 };
  clock.setTicker(() => void (receiver.isUp && counters.receivedBytes++), 100);
  const progress = new Map([[receiverId, receiver]]);
  const source = new SnapshotSource({
    backend: { snapshot: () => Promise.resolve({ size, get: () => undefined, range() {}, close() {} }) },
    node: { status: () => ({ progress, lastIndex: clock.monotonic() }) },
    clock,
    log: testPlatform().log,
    memberId: 1n,
    quotaBytes: Infinity,
  } as unknown as SnapshotSourceParts);
  source.send(createMessage(MessageType.Snap, receiverId), {
    sendSnapshot: (_: unknown, image: SnapshotImage) => image.close(true),
    metrics: { of: () => counters },
  } as unknown as PeerTransport);
  await clock.settle();
  const holdsLogAfter = (ms: number): boolean => {
    clock.advance(ms);
    return source.heldIndex !== Infinity;
  };
  return { clock, receiver, progress, holdsLogAfter };
}

test("the log is retained until the receiver of a large snapshot has installed it and caught up", async () => {
  const { clock, receiver, holdsLogAfter } = await sendSnapshot(16 * GiB);
  expect(holdsLogAfter(5 * minute), "while it installs").toBe(true);
  receiver.match = clock.monotonic() / 2;
  expect(holdsLogAfter(minute), "while it catches up").toBe(true);
  receiver.match = clock.monotonic();
  expect(holdsLogAfter(1000)).toBe(false);
});

test("the log is released when the receiver stops responding", async () => {
  const { receiver, holdsLogAfter } = await sendSnapshot(16 * GiB);
  expect(holdsLogAfter(minute)).toBe(true);
  receiver.isUp = false;
  expect(holdsLogAfter(9000)).toBe(true);
  expect(holdsLogAfter(3000)).toBe(false);
});

test("the log is released when the sender no longer replicates to the receiver", async () => {
  const { progress, holdsLogAfter } = await sendSnapshot(16 * GiB);
  expect(holdsLogAfter(minute)).toBe(true);
  progress.clear();
  expect(holdsLogAfter(1000)).toBe(false);
});

test.each([
  { size: 1 << 20, heldMs: 29_000, releasedMs: 32_000 },
  { size: 16 * GiB, heldMs: 29 * minute, releasedMs: 30 * minute },
])("a receiver of $size bytes that never catches up is given up", async ({ size, heldMs, releasedMs }) => {
  const { holdsLogAfter } = await sendSnapshot(size);
  expect(holdsLogAfter(heldMs)).toBe(true);
  expect(holdsLogAfter(releasedMs - heldMs)).toBe(false);
});

test.each([2, 16, 64])("the timeouts allow for verifying a snapshot of %d GiB at 25 MB/s", (gibibytes) => {
  const size = gibibytes * GiB;
  const scanMs = size / 25_000;
  const witnessMs = 7000 + databaseScanMs(size);
  expect(witnessMs).toBeGreaterThan(scanMs);
  expect(snapshotResponseMs(size)).toBeGreaterThan(2 * scanMs + 3 * witnessMs);
});
