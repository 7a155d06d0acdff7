import { afterEach, expect, test, vi } from "vitest";
import { ConsoleLogger } from "./console-logger.ts";

afterEach(() => vi.restoreAllMocks());

test.each([
  [0, "Z"],
  [-540, "+09:00"],
  [210, "-03:30"],
])("the time has the zone of offset %i", (offset, zone) => {
  vi.spyOn(Date.prototype, "getTimezoneOffset").mockReturnValue(offset);
  const write = vi.fn<(text: string) => void>();
  new ConsoleLogger({ write }, "caller").info("message");
  const [time] = write.mock.calls[0][0].split("\t");
  expect(time.slice("2026-01-01T00:00:00".length)).toBe(zone);
  expect(Math.abs(Date.parse(time) - Date.now())).toBeLessThan(600_000);
});
