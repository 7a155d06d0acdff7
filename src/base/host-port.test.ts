import { expect, test } from "vitest";
import { joinHostPort, parsePort, splitHostPort } from "./host-port.ts";

test.each([
  ["10.0.0.1:2379", "10.0.0.1", "2379"],
  [":2379", "", "2379"],
  ["etcd.1:", "etcd.1", ""],
  ["[fe80::1%eth0]:2379", "fe80::1%eth0", "2379"],
])("%s has a host and a port", (text, host, port) => {
  expect(splitHostPort(text)).toEqual({ host, port });
  expect(joinHostPort(host, port)).toBe(text);
});

test.each([
  ["10.0.0.1", "address 10.0.0.1: missing port in address"],
  ["[::1]", "address [::1]: missing port in address"],
  ["::1:2379", "address ::1:2379: too many colons in address"],
  ["[::1:2379", "address [::1:2379: missing ']' in address"],
  ["[::1]2379:", "address [::1]2379:: missing port in address"],
  ["a]:1", "address a]:1: unexpected ']' in address"],
])("%s is rejected with Go's error", (text, reason) => {
  expect(() => splitHostPort(text)).toThrow(expect.objectContaining({ message: reason }));
});

test("a port is a number or a known service name", () => {
  expect([parsePort("2379"), parsePort(""), parsePort("https")]).toEqual([2379, 0, 443]);
  expect(() => parsePort("99999")).toThrow("address 99999: invalid port");
  expect(() => parsePort("etcd")).toThrow("lookup tcp/etcd: unknown port");
});
