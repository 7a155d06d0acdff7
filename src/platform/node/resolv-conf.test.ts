import { expect, test } from "vitest";
import { candidateNames, parseResolvConf } from "./resolv-conf.ts";
import { hasOtherSources } from "./system-lookup.ts";

test("parses a file written by the kubelet", () => {
  const text =
    "search default.svc.cluster.local svc.cluster.local. cluster.local\nnameserver 10.96.0.10\noptions ndots:5 timeout:1\n";
  expect(parseResolvConf(text)).toEqual({
    servers: ["10.96.0.10:53"],
    search: ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"],
    ndots: 5,
    timeoutMs: 1000,
    attempts: 2,
    rotates: false,
  });
});

test("missing options get Go's defaults; server host names and servers after the third are ignored", () => {
  const text =
    "# nameserver 9.9.9.9\nnameserver dns.example\nnameserver ::1\r\nnameserver 10.0.0.2\nnameserver 10.0.0.3\nnameserver 10.0.0.4\noptions rotate attempts:0";
  expect(parseResolvConf(text, "example.com")).toMatchObject({
    servers: ["[::1]:53", "10.0.0.2:53", "10.0.0.3:53"],
    search: ["example.com"],
    ndots: 1,
    timeoutMs: 5000,
    attempts: 1,
    rotates: true,
  });
  expect(parseResolvConf("").servers).toEqual(["127.0.0.1:53", "[::1]:53"]);
});

test("a name with ndots dots is queried before the search domains, a shorter name after them, and an absolute name alone", () => {
  const conf = { search: ["a.test", "test"], ndots: 2 };
  expect(candidateNames("x.y.z", conf)).toEqual(["x.y.z", "x.y.z.a.test", "x.y.z.test"]);
  expect(candidateNames("x.y", conf)).toEqual(["x.y.a.test", "x.y.test", "x.y"]);
  expect(candidateNames("x.", conf)).toEqual(["x"]);
});

test.each([
  ["hosts: files dns", false],
  ["passwd: sss\n hosts:\tfiles [!UNAVAIL=return] dns # mdns", false],
  ["hosts: files mdns4_minimal [NOTFOUND=return] dns", true],
  ["hosts: resolve files", true],
  ["", false],
])("%j has sources other than files and DNS: %s", (text, expected) => {
  expect(hasOtherSources(text)).toBe(expected);
});
