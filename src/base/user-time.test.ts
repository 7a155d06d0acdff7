import { afterEach, expect, test, vi } from "vitest";
import { parseUserTime } from "./user-time.ts";

const now = Date.parse("2026-12-25T12:00:00Z");
afterEach(() => vi.unstubAllEnvs());

test.each([
  ["2026-12-25T11:05:06Z", "2026-12-25T11:05:06.000Z", "UTC"],
  ["2026-12-25t11:05:06.123456789z", "2026-12-25T11:05:06.123Z", "UTC"],
  ["2026-12-25T11:05:06-05:30", "2026-12-25T16:35:06.000Z", "UTC-05:30"],
  ["2026-12-25 9:05 +0200", "2026-12-25T07:05:00.000Z", "UTC+02:00"],
  ["2026-12-25 11:05 UTC", "2026-12-25T11:05:00.000Z", "UTC"],
  [" 2026-12-25 11:05 ", "2026-12-25T10:05:00.000Z", "Europe/Berlin, UTC+01:00"],
  ["2026-07-01", "2026-06-30T22:00:00.000Z", "Europe/Berlin, UTC+02:00"],
  ["9:05", "2026-12-25T08:05:00.000Z", "Europe/Berlin, UTC+01:00"],
  ["00:30:15 +13:00", "2026-12-25T11:30:15.000Z", "UTC+13:00"],
  ["20m ago", "2026-12-25T11:40:00.000Z", "Europe/Berlin, UTC+01:00"],
  ["1 day 2 hours 5 min ago", "2026-12-24T09:55:00.000Z", "Europe/Berlin, UTC+01:00"],
  ["1h30m ago", "2026-12-25T10:30:00.000Z", "Europe/Berlin, UTC+01:00"],
])("%j is %s", (text, utc, zone) => {
  vi.stubEnv("TZ", "Europe/Berlin");
  expect(parseUserTime(text, now)).toEqual({ ms: Date.parse(utc), zone });
});

test.each([
  ["", "is not a time"],
  ["14:5", "is not a time"],
  ["25:00", "is not a valid date"],
  ["20m", "is not a time"],
  ["20 ago", "is not a time"],
  ["-5m ago", "is not a time"],
  ["999999999d ago", "is not a time"],
  ["12/25/2026", "is not a time"],
  ["2026-12-25 14:05 CET", "is not a time"],
  ["2026-02-30 10:00", "is not a valid date"],
  ["2026-12-25 24:30", "is not a valid date"],
  ["2026-12-31 23:59:60Z", "is not a valid date"],
  ["2026-12-25 10:00 +01:60", "is not a valid date"],
  ["2026-03-29 02:30", "does not exist in the local time zone, because the clocks change: add +01:00 or +02:00"],
  ["2026-10-25 02:30", "occurs twice in the local time zone, because the clocks change: add +02:00 or +01:00"],
])("%j is rejected", (text, message) => {
  vi.stubEnv("TZ", "Europe/Berlin");
  expect(() => parseUserTime(text, now)).toThrow(message);
});

test.each([
  ["JST-9", "2026-07-01T03:00:00Z", "UTC+09:00"],
  ["GMT+2", "2026-07-01T14:00:00Z", "UTC-02:00"],
  ["", "2026-07-01T12:00:00Z", "UTC"],
])("with TZ=%s, which names no zone, noon is %s", (rule, utc, zone) => {
  vi.stubEnv("TZ", rule);
  expect(parseUserTime("2026-07-01 12:00", now)).toEqual({ ms: Date.parse(utc), zone });
});
