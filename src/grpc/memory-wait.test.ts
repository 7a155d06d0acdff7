import { expect, test } from "vitest";
import { MemoryWait } from "./memory-wait.ts";

test("only the time between a failed reservation and the next reservation is measured", () => {
  const call: { memoryWait: MemoryWait | undefined } = { memoryWait: undefined };
  const noteAt = (ms: number, isGranted: boolean): boolean => MemoryWait.note(call, isGranted, { monotonic: () => ms });
  expect(MemoryWait.note(call, true, { monotonic: () => expect.unreachable() })).toBe(true);
  expect(call.memoryWait).toBeUndefined();
  expect([noteAt(10, false), noteAt(20, false), noteAt(40, true)]).toEqual([false, false, true]);
  expect(call.memoryWait?.totalMs(100)).toBe(30);
  noteAt(200, false);
  expect(call.memoryWait?.totalMs(205)).toBe(35);
});
