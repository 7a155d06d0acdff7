import { expect, test } from "vitest";
import { type FailpointEffects, Failpoints, FailpointSyntaxError, failpointNames } from "./failpoints.ts";

class PanicError extends Error {}

function failpoints(randomValues: number[] = []) {
  const events: string[] = [];
  const effects: FailpointEffects = {
    panic: (message) => {
      throw new PanicError(message);
    },
    delay: async (ms) => void events.push(`delay ${ms}`),
    random: () => randomValues.shift() ?? 0,
    print: (line) => void events.push(line),
  };
  return { points: new Failpoints(effects), seen: events };
}

test("failpoints are disabled initially and after clear()", () => {
  const { points } = failpoints();
  expect(Object.values(points.slots).every((point) => point === undefined)).toBe(true);
  points.set("walBeforeSync", "panic");
  expect(points.slots.walBeforeSync).toBeDefined();
  points.clear("walBeforeSync");
  expect(points.slots.walBeforeSync).toBeUndefined();
  expect(Object.keys(points.slots)).toEqual([...failpointNames]);
});

test("names are sorted and listed with their terms", () => {
  const { points } = failpoints();
  points.setAll('walAfterSync=sleep("1s");afterCommit=50%panic');
  expect([...failpointNames].toSorted()).toEqual([...failpointNames]);
  expect(points.list()).toContain('walAfterSync=sleep("1s")');
  expect(points.list()[0]).toBe("afterCommit=50%panic");
  expect(points.list()).toContain("walBeforeSync=");
});

test("panic reports its argument, or else the failpoint's name", () => {
  const { points } = failpoints();
  points.set("beforeCommit", "panic");
  expect(() => points.slots.beforeCommit?.hit()).toThrow("failpoint panic: beforeCommit");
  points.set("beforeCommit", 'panic("now")');
  expect(() => points.slots.beforeCommit?.pass()).toThrow("failpoint panic: now");
});

test("pass() and hold() resolve when the sleep ends", async () => {
  const { points, seen: events } = failpoints();
  points.set("beforeCommit", 'sleep("1.5s")');
  expect(await points.slots.beforeCommit?.pass()).toBeUndefined();
  points.set("beforeCommit", "1*off->1*sleep(20)");
  expect(points.slots.beforeCommit?.hold()).toBeUndefined();
  await points.slots.beforeCommit?.hold();
  expect(points.slots.beforeCommit?.hold()).toBeUndefined();
  expect(events).toEqual(["delay 1500", "delay 20"]);
});

test("in synchronous code, a sleep happens in prepare() and every other action in hit()", async () => {
  const { points, seen: events } = failpoints();
  points.set("beforeWritebackBuf", '1*sleep(20)->1*print->1*return("late")');
  const point = points.slots.beforeWritebackBuf;
  const held = point?.prepare();
  expect(held).toBeInstanceOf(Promise);
  expect(point?.prepare(), "second call before hit()").toBeUndefined();
  expect(point?.hit(), "the sleep already happened").toBeUndefined();
  expect(events).toEqual(["delay 20"]);
  expect(point?.prepare()).toBeUndefined();
  expect(events).toEqual(["delay 20"]);
  point?.hit();
  expect(events).toEqual(["delay 20", "failpoint print: beforeWritebackBuf"]);
  expect(point?.hit(), "without prepare()").toBe("late");
  expect(point?.hits).toBe(3);
});

test("return yields a string, a number, a boolean or an empty value", async () => {
  const { points } = failpoints();
  for (const [terms, value] of [
    ['return("disk \\"gone\\"")', 'disk "gone"'],
    ["return(42)", "42"],
    ["return(true)", "true"],
    ["return()", ""],
    ["return", ""],
  ] as const) {
    points.set("defragdbFail", terms);
    expect(points.slots.defragdbFail?.hit()).toBe(value);
    expect(await points.slots.defragdbFail?.pass()).toBe(value);
  }
});

test("the terms of a chain trigger in order until their counts are used up", () => {
  const { points } = failpoints();
  points.set("defragdbFail", '2*return("a")->1*return("b")');
  const hits = [1, 2, 3, 4].map(() => points.slots.defragdbFail?.hit());
  expect(hits).toEqual(["a", "a", "b", undefined]);
  expect(points.slots.defragdbFail?.hits).toBe(3);
});

test("a probability can be combined with a count", () => {
  const { points, seen: events } = failpoints([0.6, 0.4, 0.1, 0.1]);
  points.set("defragdbFail", "50%2*print");
  for (let at = 0; at < 4; at++) points.slots.defragdbFail?.hit();
  expect(events).toEqual(["failpoint print: defragdbFail", "failpoint print: defragdbFail"]);
});

test.each(["", "x", "panic-", "panic->", "5panic", 'sleep("soon")', "sleep", "sleep(-1)", 'return("a', "1*", "break"])(
  "rejects the terms %j and leaves the failpoint unchanged",
  (terms) => {
    const { points } = failpoints();
    points.set("defragdbFail", "off");
    expect(() => points.set("defragdbFail", terms)).toThrow(FailpointSyntaxError);
    expect(points.slots.defragdbFail?.terms).toBe("off");
  },
);

test("rejects unknown names and malformed pairs without changing anything", () => {
  const { points } = failpoints();
  expect(() => points.setAll("afterCommit=off;nowhere=panic")).toThrow('"nowhere" does not exist');
  expect(() => points.setAll("afterCommit")).toThrow('bad failpoint "afterCommit"');
  expect(points.slots.afterCommit).toBeUndefined();
});
