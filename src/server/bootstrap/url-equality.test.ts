import { expect, test } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { type VirtualNames, VirtualResolver } from "../../platform/virtual/resolver.ts";
import { UrlEquality } from "./url-equality.ts";

const names: VirtualNames = {
  addresses: new Map([
    ["m1.example.com", ["10.0.0.1"]],
    ["m2.example.com", ["10.0.0.2"]],
    ["six.example.com", ["fd00::1"]],
    ["both.example.com", ["10.0.0.3", "fd00::3"]],
  ]),
  services: new Map(),
};

function equality(clock = new ManualClock(), known = names): UrlEquality {
  return new UrlEquality({ resolver: new VirtualResolver(known), clock, log: testPlatform([]).log });
}

const one = "http://m1.example.com:2380";

test.each([
  ["the same text", [one], [one], undefined],
  ["another order", [one, "http://b:1"], ["http://b:1", one], undefined],
  ["a name and its address", [one], ["http://10.0.0.1:2380"], undefined],
  ["a name and its IPv6 address", ["https://six.example.com:2"], ["https://[fd00::1]:2"], undefined],
  ["an IPv6 address with and without zeros", ["http://[FD00:0:0::1]:1"], ["http://[fd00::1]:1"], undefined],
  ["IPv4 written as IPv6", ["http://[::ffff:10.0.0.1]:1"], ["http://10.0.0.1:1"], undefined],
  ["a port with a leading zero", ["http://10.0.0.1:02380"], ["http://10.0.0.1:2380"], undefined],
  ["a name and its second address", ["http://both.example.com:1"], ["http://[fd00::3]:1"], undefined],
  [
    "a name whose first address matches another URL",
    ["http://both.example.com:1", "http://10.0.0.3:1"],
    ["http://[fd00::3]:1", "http://10.0.0.3:1"],
    undefined,
  ],
  [
    "several names and addresses",
    [one, "http://10.0.0.2:7"],
    ["http://m2.example.com:7", "http://10.0.0.1:2380"],
    undefined,
  ],
  ["a socket", ["unix://a:1"], ["unix://a:1"], undefined],
  ["lists of different length", [one], [one, "http://b:1"], `len(["${one}"]) != len(["${one}" "http://b:1"])`],
  [
    "another address",
    [one],
    ["http://10.0.0.2:2380"],
    'resolved urls: "http://10.0.0.1:2380" != "http://10.0.0.2:2380"',
  ],
  ["another port", [one], ["http://10.0.0.1:1"], 'resolved urls: "http://10.0.0.1:2380" != "http://10.0.0.1:1"'],
  [
    "another scheme",
    [one],
    ["https://10.0.0.1:2380"],
    'resolved urls: "http://10.0.0.1:2380" != "https://10.0.0.1:2380"',
  ],
  [
    "localhost is not resolved",
    ["http://localhost:1"],
    ["http://127.0.0.1:1"],
    'resolved urls: "http://localhost:1" != "http://127.0.0.1:1"',
  ],
])("%s", async (_case, a, b, difference) => {
  expect(await equality().difference(a, b)).toBe(difference);
});

test("a name that does not resolve is retried for thirty seconds", async () => {
  const clock = new ManualClock();
  const result = equality(clock).difference(["http://late.example.com:1"], ["http://10.0.0.1:1"]);
  for (let second = 0; second < 31; second++) await clock.advanceAsync(1_000);
  expect(await result).toBe('failed to resolve "http://late.example.com:1" (lookup late.example.com: no such host)');
});

test("a name that starts to resolve before the timeout is accepted", async () => {
  const clock = new ManualClock();
  const known = { addresses: new Map<string, readonly string[]>(), services: new Map() };
  const result = equality(clock, known).difference(["http://late.example.com:1"], ["http://10.0.0.1:1"]);
  await clock.advanceAsync(5_000);
  known.addresses.set("late.example.com", ["10.0.0.1"]);
  await clock.advanceAsync(1_000);
  expect(await result).toBeUndefined();
});
