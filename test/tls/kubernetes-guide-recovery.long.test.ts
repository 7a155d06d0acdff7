/**
 * The Kubernetes etcd guide from "Replacing a failed etcd member" to "Restoring an etcd cluster", with its exact
 * command lines: on a TLS cluster as kubeadm creates it, and on a plaintext cluster.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { certificatesMissing } from "../support/certificates.ts";
import { type ClusterMember, initialClusterOf } from "../support/cluster-member.ts";
import { type ClusterTls, issueCertificates } from "../support/cluster-tls.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { program, runSync, temporaryFolder } from "../support/process.ts";
import { titleOf } from "../support/tls-fixture.ts";
import { clientFlags } from "../support/tls-member.ts";

/** The number of keys written before the snapshot. */
const keys = 40;
const bump = 1_000_000_000;

/** Members `member1` to `member4` with their ports. The tools run in the same temporary directory. */
class GuideCluster {
  readonly folder: string;
  readonly #cluster: TestCluster;
  readonly #tls: ClusterTls | undefined;

  constructor(cluster: TestCluster, tls: ClusterTls | undefined) {
    this.folder = cluster.folder;
    this.#cluster = cluster;
    this.#tls = tls;
  }

  peerUrl(number: number): string {
    return this.#member(number).peerUrl;
  }

  /** `--initial-cluster` of these members. */
  listOf(...numbers: number[]): string {
    return initialClusterOf(numbers.map((number) => this.#member(number)));
  }

  /** Does not wait for readiness, which needs a quorum. */
  start(number: number, initialCluster: string, ...flags: string[]): void {
    this.#cluster.launch(this.#member(number), { flags: [`--initial-cluster=${initialCluster}`, ...flags] });
  }

  async allReady(): Promise<void> {
    for (const { process } of this.#cluster.members) await process?.ready();
  }

  async stop(...numbers: number[]): Promise<void> {
    for (const number of numbers) await this.#member(number).kill();
  }

  close(): Promise<void> {
    return this.#cluster.close();
  }

  /** Runs `etcdctl` against these members. @returns its stdout. @throws if it fails. */
  ctl(numbers: readonly number[], ...args: string[]): string {
    const { code, stdout, stderr } = this.tryCtl(numbers, ...args);
    expect(code, `etcdctl ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  tryCtl(numbers: readonly number[], ...args: string[]): ReturnType<typeof runSync> {
    const endpoints = numbers.map((number) => this.#member(number).endpoint).join(",");
    const identity = clientFlags(this.#tls?.authority, this.#tls?.client);
    return this.#run("etcdctl", ["--endpoints", endpoints, ...identity, ...args]);
  }

  /** Runs a command that needs no server. @throws if it fails. */
  offline(tool: "etcdctl" | "etcdutl", ...args: string[]): string {
    const { code, stdout, stderr } = this.#run(tool, args);
    expect(code, `${tool} ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  #run(tool: "etcdctl" | "etcdutl", args: readonly string[]): ReturnType<typeof runSync> {
    return runSync(program(tool), args, { env: { ETCDCTL_API: "3" }, cwd: this.folder });
  }

  #member(number: number): ClusterMember {
    return this.#cluster.members[number - 1];
  }
}

const linesOf = (text: string): string[] => text.trim().split("\n");

async function bootstrap(cluster: GuideCluster): Promise<void> {
  for (const number of [1, 2, 3]) cluster.start(number, cluster.listOf(1, 2, 3));
  await cluster.allReady();
  for (let key = 0; key < keys; key++) cluster.ctl([1], "put", `/registry/pods/p${key}`, `value ${key}`);
}

/** "Replacing a failed etcd member": member4 replaces member1. */
async function replaceMember(cluster: GuideCluster): Promise<void> {
  await cluster.stop(1);
  const list = linesOf(await eventually("the remaining members respond", () => cluster.ctl([2, 3], "member", "list")));
  expect(list).toHaveLength(3);
  const [failed] = list.find((line) => line.includes("member1"))!.split(",");
  expect(cluster.ctl([2, 3], "member", "remove", failed)).toMatch(/^Member +[0-9a-f]+ removed from cluster/);
  const added = await eventually("member4 may be added", () =>
    cluster.ctl([2, 3], "member", "add", "member4", `--peer-urls=${cluster.peerUrl(4)}`),
  );
  expect(added).toContain(`ETCD_INITIAL_CLUSTER_STATE="existing"`);
  cluster.start(4, cluster.listOf(2, 3, 4), "--initial-cluster-state=existing");
  await cluster.allReady();
}

/** "Backing up an etcd cluster", to `snapshotdb`. */
function backUp(cluster: GuideCluster): void {
  expect(cluster.ctl([4], "snapshot", "save", "snapshotdb")).toContain("Snapshot saved at snapshotdb\n");
  for (const tool of ["etcdctl", "etcdutl"] as const) {
    const status = cluster.offline(tool, "--write-out=table", "snapshot", "status", "snapshotdb");
    expect(status).toMatch(new RegExp(`\\| +[0-9a-f]+ \\| +${keys + 1} \\| +${keys} \\| +[0-9.]+ kB \\|`));
  }
}

function maintain(cluster: GuideCluster): void {
  cluster.ctl([2, 3, 4], "put", "/registry/pods/late", "after the snapshot");
  expect(cluster.ctl([2], "compaction", String(keys), "--physical")).toBe(`compacted revision ${keys}\n`);
  expect(linesOf(cluster.ctl([2], "defrag", "--cluster"))).toHaveLength(3);
  expect(cluster.ctl([2, 3, 4], "alarm", "list")).toBe("");
}

/** "Restoring an etcd cluster": everything stops, and every member is restored from one file. */
async function restore(cluster: GuideCluster): Promise<void> {
  await cluster.stop(2, 3, 4);
  mkdirSync(join(cluster.folder, "restored"));
  for (const number of [1, 2, 3]) {
    const dataDir = join("restored", `member${number}`);
    cluster.offline(
      number === 3 ? "etcdctl" : "etcdutl",
      "snapshot",
      "restore",
      "--data-dir",
      dataDir,
      "snapshotdb",
      `--name=member${number}`,
      `--initial-cluster=${cluster.listOf(1, 2, 3)}`,
      `--initial-advertise-peer-urls=${cluster.peerUrl(number)}`,
      "--initial-cluster-token=restored",
      `--bump-revision=${bump}`,
      "--mark-compacted",
    );
    // A member that has data ignores `--initial-cluster`.
    cluster.start(number, `ignored=${cluster.peerUrl(4)}`, `--data-dir=${join(cluster.folder, dataDir)}`);
  }
  await cluster.allReady();
}

async function expectRestored(cluster: GuideCluster): Promise<void> {
  const { members } = JSON.parse(cluster.ctl([1], "member", "list", "-w", "json")) as { members: { name: string }[] };
  expect(members.map(({ name }) => name).sort()).toEqual(["member1", "member2", "member3"]);
  const pairs = cluster.ctl([2], "get", "/registry/", "--prefix", "--keys-only", "-w", "fields");
  expect(pairs).toContain(`"Revision" : ${bump + keys + 1}`);
  expect(pairs).toContain(`"Count" : ${keys}`);
  // A watch from an old revision fails as compacted, so its client must relist.
  const watch = cluster.tryCtl([3], "watch", "/registry/", "--prefix", "--rev", String(keys));
  expect(watch.code).toBe(5);
  expect(watch.stderr).toContain("etcdserver: mvcc: required revision has been compacted");
  cluster.ctl([1], "put", "/registry/pods/new", "life goes on");
  await eventually("all members have equal hashes", () => {
    const hashes = linesOf(cluster.ctl([1], "endpoint", "hashkv", "--cluster"));
    expect(hashes).toHaveLength(3);
    expect(new Set(hashes.map((line) => line.split(", ").slice(1).join())).size).toBe(1);
  });
}

describe.skipIf(certificatesMissing !== undefined)(titleOf("the guide's recovery procedures"), () => {
  let cluster: GuideCluster | undefined;
  afterEach(() => cluster?.close());

  test.each(sampleOf(["https", "http"] as const))("%s: replace, back up, maintain, restore", async (scheme) => {
    const folder = temporaryFolder();
    const tls = scheme === "https" ? issueCertificates(folder) : undefined;
    cluster = new GuideCluster(await TestCluster.plan(4, { folder, tls, nameOf: (at) => `member${at + 1}` }), tls);
    await bootstrap(cluster);
    await replaceMember(cluster);
    backUp(cluster);
    maintain(cluster);
    await restore(cluster);
    await expectRestored(cluster);
  });
});
