import { expect, test } from "vitest";
import { EventLog, eventsMax } from "./event-log.ts";

test("frequent events replace only events of their own kind and level", () => {
  const log = new EventLog({ now: () => 0 });
  log.record({ kind: "membership", level: "notable", summary: "removed" });
  log.record({ kind: "compaction", level: "notable", summary: "defragmented" });
  for (let count = 0; count < 1_000; count++) {
    log.record({ kind: "compaction", level: "routine", summary: `compacted ${count}` });
    log.record({ kind: "election", level: "notable", summary: `elected ${count}` });
  }
  const summaries = log.after(0).map(({ summary }) => summary);
  expect(summaries).toHaveLength(2 + 2 * eventsMax);
  expect(summaries.slice(0, 2)).toEqual(["removed", "defragmented"]);
  expect(log.after(log.count - 1)).toMatchObject([{ summary: "elected 999" }]);
});

test("a lasting problem is recorded once in five minutes, as printable text of limited length", () => {
  let now = 0;
  const log = new EventLog({ now: () => now });
  for (; now < 400_000; now += 1_000) {
    log.record({ kind: "backup", level: "problem", summary: `\x1b[2J\n${"x".repeat(10_000)}` });
  }
  expect(log.after(0).map(({ at }) => at)).toEqual([0, 300_000]);
  expect(log.after(0)[0].summary).toMatch(/^[ -~]{300,320}$/);
});
