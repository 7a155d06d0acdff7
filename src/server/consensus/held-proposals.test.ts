import { expect, test, vi } from "vitest";
import { createMessage, EntryType, type Message, MessageType } from "../../wire/raft/types.ts";
import { HeldProposals } from "./held-proposals.ts";

function proposal(bytes: number, from = 2n): Message {
  const entry = { type: EntryType.Normal, term: 0, index: 0, data: new Uint8Array(bytes).fill(bytes) };
  return { ...createMessage(MessageType.Prop, 1n), from, entries: [entry] };
}

function create(memoryBytesMax: number) {
  const matches = new Map<bigint, number>();
  const time = { nowMs: 0 };
  const onFull = vi.fn<(id: bigint) => void>();
  const parts = { memoryBytesMax, timeoutMs: 7000, now: () => time.nowMs, onFull };
  return { held: new HeldProposals({ ...parts, laggingMatch: (id) => matches.get(id) }), matches, time, onFull };
}

test("peers alternate, and each keeps its order", () => {
  const { held } = create(1 << 20);
  const [a, b, c, other] = [proposal(1), proposal(2), proposal(3), proposal(4, 3n)];
  for (const message of [a, b, c, other]) held.hold(message);
  expect([held.take(1000), held.take(1000), held.take(1000), held.take(1000)]).toEqual([[a, b], [other], [c], []]);
});

test.each([
  [0, 8192],
  [1 << 20, 4],
])("proposals of %i bytes are limited by their memory", (bytes, count) => {
  const { held, onFull } = create(4 << 20);
  let accepted = 0;
  while (held.hold(proposal(bytes))) accepted += 1;
  expect(accepted).toBe(count);
  held.hold(proposal(bytes));
  expect(onFull.mock.calls).toEqual([[2n]]);
  held.take(1);
  expect(held.hold(proposal(bytes))).toBe(true);
});

test("a lagging follower's proposals follow its acknowledgements, and delay no other peer", () => {
  const { held, matches, time } = create(256 << 20);
  matches.set(2n, 10);
  for (let count = 0; count < 5; count++) held.hold(proposal(1 << 20));
  expect(held.take(Infinity).length).toBe(1);
  expect([held.isReady, held.mustHold(2n), held.mustHold(3n)]).toEqual([false, true, false]);
  matches.set(2n, 11);
  time.nowMs = 5000;
  expect([held.take(Infinity).length, held.take(Infinity).length]).toEqual([1, 0]);
  matches.clear();
  expect([...held.take(Infinity), ...held.take(Infinity)].length).toBe(3);
});

test.each([
  ["are few", { ...proposal(1000), term: 0 }],
  ["are bound to a term", { ...proposal(1 << 20), term: 2 }],
])("a lagging follower's proposals do not wait for its acknowledgements if they %s", (_, message) => {
  const { held, matches } = create(256 << 20);
  matches.set(2n, 10);
  for (let count = 0; count < 100; count++) {
    held.hold(message);
    expect(held.take(Infinity).length).toBe(1);
  }
});

test("a hung follower's proposals are released before they time out, and never afterwards", () => {
  const { held, matches, time } = create(1 << 20);
  matches.set(2n, 10);
  held.hold(proposal(600 << 10));
  held.hold(proposal(1));
  expect([held.take(Infinity).length, held.isReady]).toEqual([1, false]);
  time.nowMs = 3500;
  expect(held.take(Infinity)).toEqual([proposal(1)]);
  held.hold(proposal(2));
  time.nowMs += 7000;
  matches.clear();
  expect([held.take(Infinity), held.mustHold(2n)]).toEqual([[], false]);
});
