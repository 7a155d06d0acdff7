/** `quorate space` against upstream etcd, which provides only part of the information. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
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
      const [member] = JSON.parse(space("-w=json").stdout) as Record<string, unknown>[];
      expect(member).toMatchObject({ keys: 51, prefixes: [{ keys: 30 }, { keys: 20 }] });
      expect(member["live"]).toBeUndefined();
      expect(member["quota"]).toBe(release === "3.5" ? undefined : 2 ** 31);
    });
  });
}
