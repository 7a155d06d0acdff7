/**
 * Disaster recovery as in the Kubernetes etcd guide: save and verify a snapshot, lose the cluster, and restore a new
 * one.
 */
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { program, runAsync } from "../support/process.ts";
import { GuideCluster } from "./kubernetes-guide.ts";

let cluster: GuideCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

test("a lost cluster is recovered with snapshot save, snapshot status and snapshot restore for each member", async () => {
  cluster = await GuideCluster.bootstrap(3);
  await cluster.etcdctl("put", "before", "snapshot");
  const file = join(cluster.folder, "snapshotdb");
  const saved = await cluster.etcdctl("--endpoints", cluster.members[0].endpoint, "snapshot", "save", file);
  expect(saved).toContain(`Snapshot saved at ${file}`);
  await cluster.etcdctl("put", "after", "snapshot");

  const status = await runAsync(program("etcdutl"), ["--write-out=table", "snapshot", "status", file]);
  expect(status.stdout).toMatch(/\| +HASH +\| +REVISION +\| +TOTAL KEYS +\| +TOTAL SIZE +\|/);
  expect(status.stdout).toMatch(/\| +[0-9a-f]{7,8} \| +2 \|/);

  const oldPids = cluster.members.map((member) => member.process?.pid);
  await Promise.all(cluster.members.map((member) => member.kill()));
  const initialCluster = cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  for (const { name, peerUrl } of cluster.members) {
    const restored = await runAsync(program("etcdutl"), [
      "snapshot",
      "restore",
      file,
      `--data-dir=${join(cluster.folder, "restored", name)}`,
      `--name=${name}`,
      `--initial-cluster=${initialCluster}`,
      "--initial-cluster-token=restored",
      `--initial-advertise-peer-urls=${peerUrl}`,
    ]);
    expect(restored, restored.stderr).toMatchObject({ code: 0 });
  }
  const { folder } = cluster;
  await Promise.all(
    cluster.members.map((member) =>
      cluster!.start(member, {
        ETCD_NAME: member.name,
        ETCD_DATA_DIR: join(folder, "restored", member.name),
        ETCD_INITIAL_CLUSTER: initialCluster,
        ETCD_INITIAL_CLUSTER_TOKEN: "restored",
        ETCD_INITIAL_CLUSTER_STATE: "existing",
      }),
    ),
  );
  expect(cluster.members.map((member) => member.process?.pid)).not.toEqual(oldPids);
  for (const { endpoint } of cluster.members) {
    const getArgs = ["--endpoints", endpoint, "get", "--print-value-only"];
    expect(await cluster.etcdctl(...getArgs, "before")).toBe("snapshot\n");
    expect(await cluster.etcdctl(...getArgs, "after")).toBe("");
  }
  expect(await cluster.etcdctl("put", "again", "serves")).toBe("OK\n");
  await cluster.expectEqual();
});
