import { expect, test } from "vitest";
import { createConfState, createMessage, MessageType, NONE } from "../../wire/raft/types.ts";
import { inCurrentTerm } from "./late-snapshot.ts";

test.each([
  ["its term is newer", { term: 2, lead: 3n, isLeader: false }, 3],
  ["no leader is known", { term: 4, lead: NONE, isLeader: false }, 3],
  ["the receiver leads", { term: 4, lead: 1n, isLeader: true }, 3],
  ["it has entries from after the sender's term", { term: 4, lead: 3n, isLeader: false }, 5],
])("a snapshot keeps its term and sender if %s", (_, node, term) => {
  const snapshot = { data: new Uint8Array(0), metadata: { index: 9, term, confState: createConfState() } };
  const message = { ...createMessage(MessageType.Snap, 1n), from: 2n, term: 3, snapshot };
  expect(inCurrentTerm(message, node)).toBe(message);
});
