import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { slicerOf } from "../platform/slicer.ts";
import type { Holder } from "./holder.ts";
import { type Direction, Reservations } from "./reservations.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

class Stream implements Holder {
  readonly remote = { path: "" };
  readonly tls = undefined;
  readonly path = "/";
  readonly heldBytes = 0;
  readonly queuedBytes = 0;
  session = {};
  waitsForConnection = false;
  connectionTakenBytes = 0;
  isSilent = false;
  respondsToProbes = true;
  probes = 0;
  isGranted = false;
  readonly takeProgress = (): number => 0;
  readonly terminate = (): void => undefined;

  probe(): void {
    this.probes++;
    this.isSilent = !this.respondsToProbes;
  }
}

/** A queue's window is 4 MiB, and its guaranteed share is 2 MiB. */
function create(usedBytes = 0) {
  const clock = new ManualClock();
  const memory = { limitBytes: 64 * MiB, usedBytes: () => usedBytes, charge: () => undefined };
  const reservations = new Reservations(slicerOf(clock), memory);
  const all: Stream[] = [];
  const open = (count: number, fields: Partial<Stream> = {}, bytes = MiB, direction: Direction = "response") =>
    Array.from({ length: count }, () => {
      const stream = Object.assign(new Stream(), fields);
      stream.isGranted = reservations.reserve(stream, direction, bytes, () => (stream.isGranted = true));
      all.push(stream);
      return stream;
    });
  const check = async (count: number, progressBytes = 0, isStalled = false): Promise<void> => {
    for (let index = 0; index < count; index++) {
      reservations.beginCheck();
      for (const stream of all) reservations.sample(stream, progressBytes, isStalled);
      reservations.wake();
      await clock.advanceAsync(100);
    }
  };
  return { reservations, open, check };
}

const granted = (streams: Stream[]): number => streams.filter(({ isGranted }) => isGranted).length;

test("in a full budget, each direction and size class keeps its share", () => {
  const { open } = create(64 * MiB);
  expect([open(9), open(99, {}, 128 * KiB), open(9, {}, MiB, "request")].map(granted)).toEqual([2, 16, 2]);
});

test("in a full budget, every connection may hold 64 KiB of small responses", () => {
  const { open } = create(64 * MiB);
  expect([open(500, {}, 16 * KiB), open(9, { session: {} }, 16 * KiB)].map(granted)).toEqual([500, 4]);
});

test("a connection leaves part of the remaining budget to others", () => {
  const { open } = create(45 * MiB);
  expect([open(9, { session: {} }), open(1)].map(granted)).toEqual([3, 1]);
});

test.each([
  ["an advancing", KiB, 2],
  ["an unused", 0, 10],
])("%s grant leaves the window", async (_name, progressBytes, checks) => {
  const { open, check } = create();
  const oldestWaiter = open(50)[4];
  await check(checks - 1, progressBytes);
  expect(oldestWaiter.isGranted).toBe(false);
  await check(1, progressBytes);
  expect(oldestWaiter.isGranted).toBe(true);
});

test("new connections exceed the window by a quarter per check, and only while they are new", async () => {
  const { open, check } = create();
  open(4);
  const late = open(4);
  await check(9);
  expect(late.map(({ isGranted }) => isGranted)).toEqual([false, false, true, true]);
});

test("the requests of a connection share their progress", () => {
  const { reservations, open } = create();
  const streams = [...open(2, { session: {} }, MiB, "request"), ...open(1, {}, MiB, "request")];
  expect(streams.map((stream, index) => reservations.sample(stream, index === 0 ? 7 : 0, false))).toEqual([7, 7, 0]);
});

test("a response replaces a request of similar size without waiting", () => {
  const { reservations, open } = create(64 * MiB);
  const [others, writes] = [open(3), open(2, {}, MiB, "request")];
  expect(reservations.reserve(writes[0], "response", 2 * MiB, () => undefined)).toBe(true);
  expect(reservations.reserve(writes[1], "response", 3 * MiB, () => undefined)).toBe(false);
  for (const stream of [...others, ...writes]) reservations.release(stream);
  reservations.assertIdle();
});

test("connections that do not respond to a probe are served, but last", async () => {
  const { open, check } = create();
  const frozen = { respondsToProbes: false };
  const groups = [open(20, frozen), open(4), open(20, frozen)];
  await check(22);
  expect(granted(groups[1])).toBe(4);
  await check(100);
  expect(groups.map(granted)).toEqual([20, 4, 20]);
});

test("no connection is probed while grants advance", async () => {
  const { open, check } = create();
  const streams = open(200);
  await check(30, KiB);
  expect(streams.filter(({ probes }) => probes > 0)).toEqual([]);
});
