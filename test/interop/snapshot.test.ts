/** Upstream etcdutl accepts and restores a snapshot that either etcdctl saved from quorate, and computes the same hash. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { withClient } from "../support/client.ts";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd, releases, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { mixedLoad } from "./workload.ts";

let folder: string;
let server: ServerProcess;

beforeEach(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: `${folder}/data` });
});

afterEach(async () => {
  await server.kill();
  removeFolder(folder);
});

interface Status {
  readonly hash: number;
  readonly revision: number;
  readonly totalKey: number;
}

function statusOf(etcdutl: string, file: string): Status {
  const { code, stdout, stderr } = runSync(etcdutl, ["snapshot", "status", file, "-w", "json"]);
  expect(code, stderr).toBe(0);
  return JSON.parse(stdout) as Status;
}

describe.each(releases)("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "snapshots of a quorate member"), () => {
    test.each(["upstream etcdctl", "quorate's etcdctl"])("saved by %s", async (tool) => {
      const upstream = requireUpstreamEtcd(release);
      await withClient(server.endpoint, (client) => mixedLoad(client, 1));
      const before = await readContents(server.endpoint);
      const file = `${folder}/snapshot.db`;
      const etcdctl = tool === "upstream etcdctl" ? upstream.etcdctl : program("etcdctl");
      const saved = runSync(etcdctl, [`--endpoints=${server.endpoint}`, "snapshot", "save", file]);
      expect(saved.code, saved.stderr).toBe(0);

      const status = statusOf(upstream.etcdutl, file);
      expect(status.revision).toBe(before.revision);
      const quorateStatus = statusOf(program("etcdutl"), file);
      expect({ hash: quorateStatus.hash, revision: quorateStatus.revision }).toEqual({
        hash: status.hash,
        revision: status.revision,
      });
      // In 3.5, `totalKey` counts revisions.
      if (release === "3.6") expect(quorateStatus.totalKey).toBe(status.totalKey);

      const restored = runSync(upstream.etcdutl, ["snapshot", "restore", file, `--data-dir=${folder}/restored`]);
      expect(restored.code, restored.stderr).toBe(0);
      for (const command of [upstream.etcd, program("etcd")]) {
        await server.stop();
        server = await ServerProcess.start({ command, dataDir: `${folder}/restored` });
        const { hashes, keys, leases } = await readContents(server.endpoint, Object.keys(before.hashes).map(Number));
        expect({ hashes, keys, leases }).toEqual({ hashes: before.hashes, keys: before.keys, leases: before.leases });
      }
    });
  });
});
