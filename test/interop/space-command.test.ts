/** `quorate space` against upstream etcd, which provides only part of the information. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { SpaceReport } from "../../src/tools/diagnosis/space-report.ts";
import { put, withClient } from "../support/client.ts";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, releases, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

for (const release of releases) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "quorate space"), () => {
    let folder: string;
    let server: ServerProcess;

    beforeAll(async () => {
      folder = temporaryFolder();
      server = await ServerProcess.start({ command: requireUpstreamEtcd(release).etcd, dataDir: join(folder, "data") });
    });

    afterAll(async () => {
      await server.stop();
      removeFolder(folder);
    });

    const space = (...args: string[]) =>
      runSync(program("quorate"), ["space", ...args], { env: { ETCDCTL_ENDPOINTS: server.endpoint } });

    test("reports an empty member, and then keys by prefix, without a warning", async () => {
      expect(space()).toMatchObject({
        code: 0,
        stderr: "",
        stdout: expect.stringContaining("It has 0 keys") as unknown,
      });
      await withClient(server.endpoint, async (client) => {
        for (let key = 0; key < 30; key++) await put(client, `/registry/pods/namespace-${key % 3}/${key}`, "v");
        for (let key = 0; key < 20; key++) await put(client, `/registry/minions/${key}`, "v");
        await put(client, "compact_rev_key", "v");
      });
      const { code, stdout, stderr } = space();
      expect([code, stderr]).toEqual([0, ""]);
      expect(stdout).toContain("This member runs upstream etcd");
      expect(stdout).toMatch(/^\/registry\/pods\/ +30 +59 %\n\/registry\/minions\/ +20 +39 %$/m);
      expect(stdout).toMatch(/SHARE OF KEYS\n[^]*key counts, not sizes[^]*space --snapshot/);
      const [member] = JSON.parse(space("-w=json").stdout) as Record<string, unknown>[];
      expect(member).toMatchObject({ keys: 51, prefixes: [{ keys: 30 }, { keys: 20 }] });
      expect(member["live"]).toBeUndefined();
      expect(member["quota"]).toBe(release === "3.5" ? undefined : 2 ** 31);
    });

    const reportOf = (...args: string[]) => (JSON.parse(space("-w=json", ...args).stdout) as SpaceReport[])[0];
    const etcdctl = (...args: string[]): void => {
      const env = { ETCDCTL_ENDPOINTS: server.endpoint };
      expect(runSync(requireUpstreamEtcd(release).etcdctl, args, { env }).code).toBe(0);
    };

    test("--snapshot reports the figures of a quorate member that has the same data", async () => {
      await withClient(server.endpoint, async (client) => {
        for (let write = 0; write < 40; write++) {
          await put(client, `/registry/configmaps/team/${write % 4}`, "v".repeat(100_000 + write));
        }
        await put(client, "/registry/secrets/\u001b[31m", "v".repeat(9_000));
      });
      etcdctl("del", "--prefix", "/registry/minions/1");
      etcdctl("compaction", "--physical", "60");
      const file = join(folder, "snapshot.db");
      etcdctl("snapshot", "save", file);
      const { code, stdout, stderr } = space("--snapshot", file);
      expect([code, stderr]).toEqual([0, ""]);
      expect(stdout).toMatch(/^100 % is \/registry\/configmaps\/team\/\n/);
      expect(stdout).not.toContain("\u001b");
      const report = reportOf("--snapshot", file, "--limit=100");
      expect(report).toMatchObject({ snapshot: file, revision: 94, compactRevision: 60, keys: 45 });

      const dataDir = join(folder, "restored");
      expect(runSync(program("etcdutl"), ["snapshot", "restore", file, "--data-dir", dataDir]).code).toBe(0);
      const member = await ServerProcess.start({ dataDir });
      const env = { ETCDCTL_ENDPOINTS: member.endpoint };
      const live = runSync(program("quorate"), ["space", "-w=json", "--limit=100"], { env });
      await member.stop();
      const figures = ({ keys, live, history, oldRevisions, prefixes, largestKeys, mostRevisedKeys }: SpaceReport) => ({
        total: { keys, live, history, oldRevisions },
        prefixes: prefixes?.map((prefix) => ({ ...prefix, bytesPerMinute: undefined })),
        // The order of equal sizes is unspecified.
        keys: [largestKeys, mostRevisedKeys].map((list) => list?.toSorted((a, b) => (a.key < b.key ? -1 : 1))),
      });
      expect(figures(report)).toEqual(figures((JSON.parse(live.stdout) as SpaceReport[])[0]));
      const { size, free } = reportOf();
      expect(report.size).toBe(size);
      expect(report.free).toBeGreaterThan(0);
      // etcd counts the pages that its last commit has freed as used.
      expect(report.free).toBeGreaterThanOrEqual(free);
      expect(report.size - report.free).toBeGreaterThan(report.live! + report.history!);
    });

    test("--snapshot reads a compressed file, and rejects a bad one", () => {
      const whole = readFileSync(join(folder, "snapshot.db"));
      const file = join(folder, "other");
      const spaceOf = (content: Uint8Array | string, ...args: string[]) => {
        writeFileSync(file, content);
        return space("--snapshot", file, ...args);
      };
      for (const content of [gzipSync(whole), whole.subarray(0, -32)])
        expect(spaceOf(content).stdout).toContain("100 % is");
      const flipped = Buffer.from(whole);
      flipped[whole.indexOf("vvvvvvvv")] ^= 1;
      for (const [content, cause] of [
        ["", "it is empty"],
        ["text", "meta pages"],
        [whole.subarray(0, 100_000), "truncated"],
        [flipped, "SHA-256"],
      ] as const) {
        const { code, stdout, stderr } = spaceOf(content);
        expect([code, stdout]).toEqual([1, ""]);
        expect(stderr).toMatch(new RegExp(`^Error: cannot read ${file} as a snapshot: .*${cause}`));
      }
      expect(spaceOf(whole, "--cluster").code).toBe(128);
    });
  });
}
