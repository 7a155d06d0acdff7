import { expect, test } from "vitest";
import { createMessage, EntryType, type Message, MessageType } from "../../wire/raft/types.ts";
import { HeldProposals } from "./held-proposals.ts";

function proposal(bytes: number): Message {
  const entry = { type: EntryType.Normal, term: 0, index: 0, data: new Uint8Array(bytes) };
  return { ...createMessage(MessageType.Prop, 1n), from: 2n, entries: [entry] };
}

test("held proposals are returned once, in arrival order", () => {
  const held = new HeldProposals(64 << 20);
  const messages = [proposal(1), proposal(2), proposal(3)];
  for (const message of messages) expect(held.hold(message)).toBe(true);
  expect(held.count).toBe(3);
  expect(held.take(2)).toEqual(messages.slice(0, 2));
  expect(held.take(2)).toEqual(messages.slice(2));
  expect(held.take(Infinity)).toEqual([]);
});

test("the buffer is bounded by count and by size", () => {
  const held = new HeldProposals(64 << 20);
  let accepted = 0;
  while (held.hold(proposal(10))) accepted += 1;
  expect(accepted).toBe(4_096);
  held.take(Infinity);
  accepted = 0;
  while (held.hold(proposal(1 << 20))) accepted += 1;
  expect(accepted).toBe(64);
  held.take(Infinity);
  expect(held.hold(proposal(1))).toBe(true);
});
