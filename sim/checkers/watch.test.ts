import { expect, test } from "vitest";
import type { WatchEvent, WatchMessage, WatchRecord } from "../history/history.ts";
import { checkWatches } from "./watch.ts";

const put = (key: string, modRevision: number): WatchEvent => ({
  type: "put",
  key,
  value: `v${modRevision}`,
  modRevision,
});
const events = (...list: WatchEvent[]): WatchMessage => ({
  kind: "events",
  at: 0,
  revision: Math.max(...list.map(({ modRevision }) => modRevision)),
  events: list,
});
const created: WatchMessage = { kind: "created", at: 0, revision: 1 };
const bookmark = (revision: number): WatchMessage => ({ kind: "progress", at: 0, revision });

/** a@2, then a and b together at 3, b@4, a@5. */
const effects = new Map([
  [2, [put("a", 2)]],
  [3, [put("a", 3), put("b", 3)]],
  [4, [put("b", 4)]],
  [5, [put("a", 5)]],
]);

function problems(messages: WatchMessage[], changes: Partial<WatchRecord> = {}): string[] {
  const watch: WatchRecord = {
    client: 1,
    watcher: 1,
    key: "a",
    end: "z",
    startRevision: 0,
    call: 0,
    messages,
    ...changes,
  };
  return checkWatches([watch], { effects, finalRevision: 5 }).map(({ message }) => message);
}

test("a watch that receives every event, in one or several messages, with correct bookmarks is valid", () => {
  expect(
    problems([
      created,
      events(put("a", 2)),
      events(put("a", 3), put("b", 3), put("b", 4)),
      bookmark(4),
      events(put("a", 5)),
    ]),
  ).toEqual([]);
  expect(problems([created, bookmark(1), events(put("a", 2))])).toEqual([]);
  expect(problems([created, events(put("a", 2), put("a", 3), put("a", 5))], { end: undefined })).toEqual([]);
  expect(problems([created, events(put("b", 4), put("a", 5))], { startRevision: 4 })).toEqual([]);
});

test("a lost event is a violation", () => {
  expect(problems([created, events(put("a", 2)), events(put("b", 4))])[0]).toContain("at revision 3 was not delivered");
  expect(problems([created, events(put("a", 3), put("b", 3))], { startRevision: 2 })[0]).toContain(
    "at revision 2 was not delivered",
  );
});

test("a header may be beyond the last event, but not beyond an event that is still to come", () => {
  const upTo = (revision: number): WatchMessage[] => [
    created,
    { kind: "events", at: 0, revision, events: [put("a", 3)] },
  ];
  const watchOfA = { end: undefined, startRevision: 3 };
  expect(problems(upTo(4), watchOfA)).toEqual([]);
  expect(problems(upTo(5), watchOfA)).toEqual([
    "header at 5 is premature: the put of a at revision 5 was not delivered",
  ]);
});

test("a duplicated or reordered event is a violation", () => {
  expect(problems([created, events(put("a", 2)), events(put("a", 2))])[0]).toContain("twice");
  expect(problems([created, events(put("a", 2), put("a", 2))])[0]).toContain("twice");
  expect(problems([created, events(put("a", 2), put("b", 4), put("a", 3), put("b", 3))])[0]).toContain(
    "was not delivered",
  );
});

test("a revision that is split over two messages is not atomic, unless they are fragments", () => {
  const first = { ...events(put("a", 2), put("a", 3)), isFragment: true } as WatchMessage;
  expect(problems([created, events(put("a", 2), put("a", 3)), events(put("b", 3))])[0]).toContain("1 arrived together");
  expect(problems([created, first, events(put("b", 3), put("b", 4))])).toEqual([]);
});

test("a bookmark ahead of the events is a violation", () => {
  expect(problems([created, events(put("a", 2)), bookmark(4)])[0]).toContain("bookmark at 4 is premature");
  expect(problems([created, bookmark(8)])[0]).toContain("which never existed");
});

test("an event with a wrong value or a wrong previous value is a violation", () => {
  expect(problems([created, events({ ...put("a", 2), value: "x" })])[0]).toContain("value x instead of v2");
  const wrong = { ...put("a", 2), previous: { value: "y", modRevision: 1 } };
  expect(problems([created, events(wrong)], { withPrevious: true })[0]).toContain("not the key's previous version");
});

test("a watch may be cancelled only if its next revision is compacted", () => {
  expect(problems([{ kind: "cancelled", at: 0, compactRevision: 4 }], { startRevision: 2 })).toEqual([]);
  expect(problems([created, events(put("a", 2)), { kind: "cancelled", at: 0, compactRevision: 2 }])[0]).toContain(
    "needs only",
  );
});

test("a resumed watch may be cancelled if the revision after its last event is compacted", () => {
  const cancelledAt = (compactRevision: number, isResumed: boolean) => {
    const response = { ...events(put("a", 5)), revision: 100 };
    return problems([created, response, { kind: "cancelled", at: 0, compactRevision }], {
      startRevision: 5,
      isResumed,
    });
  };
  expect(cancelledAt(50, true)).toEqual([]);
  expect(cancelledAt(50, false)[0]).toContain("needs only");
  expect(cancelledAt(5, true)[0]).toContain("needs only");
});
