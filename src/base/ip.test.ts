import { expect, test } from "vitest";
import { formatIp, ipVersion, parseIp, normalizeAddress } from "./ip.ts";

// The expected values are the output of Go's netip.ParseAddr(text).String().
test.each([
  ["10.0.0.1", 4, "10.0.0.1"],
  ["FD00::0:0:1", 6, "fd00::1"],
  ["0:0:1:0:0:0:1:0", 6, "0:0:1::1:0"],
  ["1:0:3:4:5:6:7:8", 6, "1:0:3:4:5:6:7:8"],
  ["::", 6, "::"],
  ["1::", 6, "1::"],
  ["::ffff:a00:1", 6, "::ffff:10.0.0.1"],
  ["64:ff9b::10.0.0.1", 6, "64:ff9b::a00:1"],
  ["fe80::1%eth0", 6, "fe80::1%eth0"],
])("%s is an address of version %i", (text, version, expected) => {
  const ip = parseIp(text);
  expect(ipVersion(text)).toBe(version);
  expect(ip && formatIp(ip)).toBe(expected);
});

test.each([
  "",
  "127.1",
  "010.0.0.1",
  "1.2.3.4.5",
  "256.0.0.1",
  "1:2:3:4:5:6:7",
  "1::2::3",
  ":1",
  "12345::",
  "fe80::1%",
  "etcd.1",
])("%j is not an IP address", (text) => {
  expect(ipVersion(text)).toBe(0);
});

test.each([
  ["FD00:0::1", "fd00::1"],
  ["::ffff:10.0.0.1", "10.0.0.1"],
  ["fe80:0::1%eth0", "fe80::1%eth0"],
  ["m1.example.com", "m1.example.com"],
])("%s is normalized to %s", (text, plain) => {
  expect(normalizeAddress(text)).toBe(plain);
});
