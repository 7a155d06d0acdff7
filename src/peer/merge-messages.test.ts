import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createMessage, type Entry, EntryType, type Message, MessageType } from "../wire/raft/types.ts";
import { mergeMessages } from "./merge-messages.ts";

function append(index: number, count: number, fields: Partial<Message> = {}, bytes = 10): Message {
  const entries = Array.from({ length: count }, (_, offset): Entry => {
    return { type: EntryType.Normal, term: 3, index: index + 1 + offset, data: new Uint8Array(bytes) };
  });
  return { ...createMessage(MessageType.App, 2n), from: 1n, term: 3, logTerm: 3, index, entries, ...fields };
}

function appendResponse(index: number, fields: Partial<Message> = {}): Message {
  return { ...createMessage(MessageType.AppResp, 1n), from: 2n, term: 3, index, ...fields };
}

test("consecutive appends are merged, with the higher commit index", () => {
  expect(mergeMessages(append(5, 2, { commit: 4 }), append(7, 1, { commit: 5 }))).toEqual(append(5, 3, { commit: 5 }));
  expect(mergeMessages(append(5, 2, { commit: 4 }), append(7, 0, { commit: 7 }))).toEqual(append(5, 2, { commit: 7 }));
  expect(mergeMessages(append(5, 0, { commit: 5 }), append(5, 2, { commit: 5 }))).toEqual(append(5, 2, { commit: 5 }));
});

test("appends are not merged across a gap or a term change, or above the size limits", () => {
  const before = append(5, 2);
  expect(mergeMessages(before, append(5, 2))).toBeUndefined();
  expect(mergeMessages(before, append(8, 1))).toBeUndefined();
  expect(mergeMessages(before, append(7, 1, { term: 4 }))).toBeUndefined();
  expect(mergeMessages(before, append(7, 1, { logTerm: 2 }))).toBeUndefined();
  expect(mergeMessages(append(5, 1000), append(1005, 25))).toBeUndefined();
  expect(mergeMessages(append(5, 1, {}, 300 << 10), append(6, 1, {}, 300 << 10))).toBeUndefined();
  expect(mergeMessages(append(5, 0, { commit: 4 }), append(5, 2000, { commit: 4 }))).toBeDefined();
});

test("a later acknowledgement supersedes an earlier one, but a rejection is never merged", () => {
  expect(mergeMessages(appendResponse(6), appendResponse(7))).toEqual(appendResponse(7));
  expect(mergeMessages(appendResponse(6), appendResponse(6))).toEqual(appendResponse(6));
  expect(mergeMessages(appendResponse(7), appendResponse(6))).toBeUndefined();
  expect(mergeMessages(appendResponse(6), appendResponse(7, { term: 4 }))).toBeUndefined();
  expect(mergeMessages(appendResponse(6), appendResponse(7, { reject: true }))).toBeUndefined();
  expect(mergeMessages(appendResponse(6, { reject: true }), appendResponse(7))).toBeUndefined();
});

test("other message types are not merged", () => {
  const heartbeat = { ...createMessage(MessageType.Heartbeat, 2n), from: 1n, term: 3 };
  expect(mergeMessages(heartbeat, heartbeat)).toBeUndefined();
  expect(mergeMessages(heartbeat, append(5, 1))).toBeUndefined();
});

test("merging preserves all entries and the latest commit index", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat({ max: 3 }), { minLength: 1, maxLength: 20 }), (counts) => {
      const queue: Message[] = [];
      let index = 0;
      for (const count of counts) {
        const message = append(index, count, { commit: index });
        const merged = queue.length === 0 ? undefined : mergeMessages(queue[queue.length - 1], message);
        if (merged !== undefined) queue.pop();
        queue.push(merged ?? message);
        index += count;
      }
      expect(queue).toEqual([append(0, index, { commit: index - counts[counts.length - 1] })]);
    }),
  );
});
