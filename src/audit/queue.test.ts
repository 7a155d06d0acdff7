import { expect, test } from "vitest";
import { MemorySink } from "../../test/support/audit-records.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { createStderrLogger } from "../platform/node/stderr-logger.ts";
import { AuditQueue, Pool, shareOf } from "./queue.ts";
import { quoted } from "./record-buffer.ts";

function setUp(isStrict = false) {
  const [sink, clock, lines] = [new MemorySink(), new ManualClock(), [] as string[]];
  const log = createStderrLogger("info", (line) => void lines.push(line));
  const queue = new AuditQueue({ sink, clock, log, memberName: "m", isStrict });
  const add = (who: string, pool: Pool = Pool.routine, padding = 0, isAdmitted = false): void => {
    queue.begin().text(`,"who":"${who}","padding":"${"x".repeat(padding)}"`);
    queue.end(pool, shareOf(who), isAdmitted);
  };
  const failWrites = async (): Promise<void> => {
    sink.state = "failing";
    add("first");
    await queue.flush();
  };
  return { sink, clock, lines, queue, add, failWrites };
}

test("records have their own time, and those of 100 ms are written at once", async () => {
  const { sink, clock, add } = setUp();
  const times: string[] = [];
  for (let count = 0; count < 300; count++) {
    times.push(new Date(clock.now()).toISOString());
    add("a");
    await clock.advanceAsync(7);
  }
  await clock.advanceAsync(100);
  expect(sink.records).toMatchObject(times.map((time, index) => ({ time, member: "m", sequence: index + 1 })));
  expect(sink.writes).toBeLessThanOrEqual(21);
});

test("a flood loses only its own records of the same kind, and the gap record counts them", async () => {
  const { sink, clock, queue, add, failWrites } = setUp();
  await failWrites();
  for (let count = 0; count < 2000; count++) add("flood", Pool.routine, 10_000);
  for (let count = 0; count < 500; count++) add("guesser", Pool.denials, 10_000);
  const { lost } = queue;
  expect(queue.queuedBytes).toBeLessThan(10 << 20);
  add("neighbour", Pool.routine, 10_000);
  add("flood", Pool.denials, 10_000);
  add("flood", Pool.administration, 10_000);
  expect(queue.lost).toBe(lost);
  sink.state = "working";
  await clock.advanceAsync(2000);
  await queue.flush();
  const { records } = sink;
  expect(records[0]).toMatchObject({ who: "first" });
  const gap = records.at(-1) as { lost: Record<string, number>; sequence: number };
  expect(gap).toMatchObject({ event: "gap", lost: { administration: 0 } });
  expect(gap.lost["routine"] + gap.lost["denials"]).toBe(lost);
  expect(gap.sequence - records.length).toBe(lost);
  expect(queue).toMatchObject({ written: records.length, isFailing: false, queuedBytes: 0 });
});

test("losses just before the stop leave a gap record", async () => {
  const { sink, queue, add, failWrites } = setUp();
  await failWrites();
  for (let count = 0; count < 200; count++) add("a", Pool.denials, 10_000);
  sink.state = "working";
  await queue.stop();
  expect(sink.records.slice(-2)).toMatchObject([{ event: "gap", lost: { denials: queue.lost } }, { event: "stop" }]);
  expect(sink.syncs).toBe(1);
});

test.each(["failing", "hung"] as const)("a stop with a %s file ends, and reports to the server log", async (state) => {
  const { sink, clock, lines, queue, add } = setUp();
  sink.state = state;
  add("a");
  const stopped = queue.stop();
  await clock.settle();
  await clock.advanceAsync(3000);
  await stopped;
  expect(lines.join()).toMatch(/stopped the audit log with unwritten records.*"unwritten":[12]/);
  expect(lines.join()).toMatch(/unwritten audit record.*who\\":\\"a/);
  expect(clock.pendingTimers).toBe(0);
});

test("strict mode keeps the records of admitted requests, and admits none while a write hangs", async () => {
  const { sink, clock, lines, queue, add } = setUp(true);
  sink.state = "hung";
  add("a");
  await clock.advanceAsync(1);
  for (let count = 0; count < 900; count++) add("a", Pool.routine, 30_000, true);
  expect([queue.lost, queue.accepts(shareOf("a")), queue.accepts(shareOf("b"))]).toEqual([0, false, true]);
  await clock.advanceAsync(5001);
  expect([queue.accepts(shareOf("b")), queue.isFailing]).toEqual([false, true]);
  expect(lines.join()).toContain("a write has hung");
});

test("every byte is escaped reversibly as printable ASCII, and long text is cut visibly", () => {
  const all = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  const text = JSON.parse(quoted(all)) as string;
  expect(text).toMatch(/^[ -~]+$/);
  const restored = text.replace(/\\(?:x(..)|\\)/g, (_, hex?: string) =>
    hex ? String.fromCharCode(parseInt(hex, 16)) : "\\",
  );
  expect(Buffer.from(restored, "latin1")).toEqual(all);
  expect(JSON.parse(quoted("k".repeat(513)))).toBe(`${"k".repeat(512)}\\...`);
});
