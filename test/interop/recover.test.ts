/**
 * `quorate recover` on the directories of a mixed cluster that was killed under load. Upstream etcd starts on the
 * result, and all members have the same contents, including every acknowledged key. The members are started with the
 * commands that `recover` prints.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { program, removeFolder, runSync, type ServerProcess, temporaryFolder } from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd, type Release, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { type Report, startPrinted, killUnderLoad } from "./killed-cluster.ts";

let folder: string;
let servers: ServerProcess[];

beforeEach(() => {
  folder = temporaryFolder();
  servers = [];
});

afterEach(async () => {
  await Promise.all(servers.map((server) => server.kill()));
  removeFolder(folder);
});

function recover(...args: string[]): Report {
  const { code, stdout, stderr } = runSync(program("quorate"), ["recover", "-w", "json", ...args]);
  expect(code, stderr).toBe(0);
  return JSON.parse(stdout) as Report;
}

describe.each(releasesOr("3.6"))("%s", (release: Release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "a recovered cluster"), () => {
    test("is built from one of three disks, and its upstream and quorate members have the same contents", async () => {
      const { etcd: upstream } = requireUpstreamEtcd(release);
      const acknowledged = await killUnderLoad({ folder, servers }, [upstream, program("etcd"), upstream]);
      for (const lost of ["m2", "m3"]) rmSync(join(folder, lost), { recursive: true });
      const from = ["--from", join(folder, "m1")];
      const { clusterId } = recover(...from);
      const { newMembers } = recover(...from, "--yes", clusterId);
      expect(newMembers.map(({ name }) => name)).toEqual(["m1", "m2", "m3"]);
      const started = newMembers.map((member, at) =>
        startPrinted({ folder, servers }, member, at === 2 ? program("etcd") : upstream),
      );
      for (const server of started) expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
      const contents = await Promise.all(started.map(({ endpoint }) => readContents(endpoint)));
      expect(contents[1]).toEqual(contents[0]);
      expect(contents[2]).toEqual(contents[0]);
      const found = new Set(contents[0].keys.map((key) => key.split(" ")[0]));
      expect(acknowledged.filter((key) => !found.has(key))).toEqual([]);
      expect(contents[0].revision).toBeGreaterThan(1_000_000_000);
      expect(contents[0].leases).toEqual({ "7": "3600 s: " });
    });
  });
});
