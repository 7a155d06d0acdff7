import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { HostsFile } from "./hosts-file.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-hosts-"));
const path = join(folder, "hosts");

afterAll(() => rmSync(folder, { recursive: true }));

test("every name on a line maps to its address, and the address to every name", async () => {
  writeFileSync(
    path,
    "# local\r\n10.0.0.1\tM1.example.com  m1 # first\r\n10.0.0.2 m1 m2\r\nFD00::0:1 m1\r\n127.1 m3\r\n",
  );
  const hosts = new HostsFile(path);
  expect(await hosts.addressesOf("m1.Example.com.")).toEqual(["10.0.0.1"]);
  expect(await hosts.addressesOf("m1")).toEqual(["10.0.0.1", "10.0.0.2", "fd00::1"]);
  expect(await hosts.addressesOf("m3")).toEqual([]);
  expect(await hosts.namesOf("10.0.0.1")).toEqual(["M1.example.com", "m1"]);
  expect(await hosts.namesOf("::ffff:10.0.0.2")).toEqual(["m1", "m2"]);
  expect(await hosts.namesOf("fd00:0::1")).toEqual(["m1"]);
  expect(await hosts.namesOf("10.0.0.9")).toEqual([]);
});

test("a change to the file takes effect immediately, and a missing file has no entries", async () => {
  writeFileSync(path, "10.0.0.1 m1\n");
  const hosts = new HostsFile(path);
  expect(await hosts.addressesOf("m1")).toEqual(["10.0.0.1"]);
  writeFileSync(path, "10.0.0.111 m1\n");
  expect(await hosts.addressesOf("m1")).toEqual(["10.0.0.111"]);
  rmSync(path);
  expect(await hosts.addressesOf("m1")).toEqual([]);
});
