/**
 * The Kubernetes etcd guide from "Replacing a failed etcd member" to "Restoring an etcd cluster", with its exact
 * command lines: on a TLS cluster as kubeadm creates it, and on a plaintext cluster.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, runSync, temporaryFolder } from "../support/process.ts";
import { titleOf } from "../support/tls-fixture.ts";
import { clientFlags, mutualTlsFlags, TlsMember } from "../support/tls-member.ts";

/** The number of keys written before the snapshot. */
const keys = 40;
const bump = 1_000_000_000;

type Scheme = "http" | "https";

interface StartOptions {
  readonly dataDir: string;
  readonly initialCluster: string;
  readonly flags?: readonly string[];
}

/** Members `member1` to `member4` with their ports. The tools run in the same temporary directory. */
class GuideCluster {
  readonly folder = temporaryFolder();
  readonly #scheme: Scheme;
  readonly #authority = new CertificateAuthority(this.folder);
  readonly #pair: Pair;
  readonly #ports: readonly number[];
  readonly #running = new Map<number, TlsMember>();

  constructor(scheme: Scheme, ports: readonly number[]) {
    this.#scheme = scheme;
    this.#ports = ports;
    this.#pair = this.#authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  }

  peerUrl(number: number): string {
    return `${this.#scheme}://127.0.0.1:${this.#portsOf(number)[1]}`;
  }

  /** `--initial-cluster` of these members. */
  listOf(...numbers: number[]): string {
    return numbers.map((number) => `member${number}=${this.peerUrl(number)}`).join(",");
  }

  /** Does not wait for readiness, which needs a quorum. */
  async start(number: number, { flags = [], ...options }: StartOptions): Promise<void> {
    const files = this.#scheme === "https" ? mutualTlsFlags(this.#pair, this.#authority) : [];
    const member = await TlsMember.launch({
      folder: this.folder,
      name: `member${number}`,
      clientScheme: this.#scheme,
      peerScheme: this.#scheme,
      ports: this.#portsOf(number),
      flags: [...files, ...flags],
      ...options,
    });
    this.#running.set(number, member);
  }

  async allReady(): Promise<void> {
    await Promise.all([...this.#running.values()].map((member) => member.ready()));
  }

  async stop(...numbers: number[]): Promise<void> {
    for (const number of numbers) {
      await this.#running.get(number)?.kill();
      this.#running.delete(number);
    }
  }

  async close(): Promise<void> {
    await this.stop(...this.#running.keys());
    removeFolder(this.folder);
  }

  /** Runs `etcdctl` against these members. @returns its stdout. @throws if it fails. */
  ctl(numbers: readonly number[], ...args: string[]): string {
    const { code, stdout, stderr } = this.tryCtl(numbers, ...args);
    expect(code, `etcdctl ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  tryCtl(numbers: readonly number[], ...args: string[]): ReturnType<typeof runSync> {
    const endpoints = numbers.map((number) => `${this.#scheme}://127.0.0.1:${this.#portsOf(number)[0]}`).join(",");
    const identity = this.#scheme === "https" ? clientFlags(this.#authority, this.#pair) : [];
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

  #portsOf(number: number): [number, number] {
    return [this.#ports[2 * number - 2], this.#ports[2 * number - 1]];
  }
}

const linesOf = (text: string): string[] => text.trim().split("\n");

async function bootstrap(cluster: GuideCluster): Promise<void> {
  for (const number of [1, 2, 3]) {
    await cluster.start(number, {
      dataDir: join(cluster.folder, `data${number}`),
      initialCluster: cluster.listOf(1, 2, 3),
    });
  }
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
  await cluster.start(4, {
    dataDir: join(cluster.folder, "data4"),
    initialCluster: cluster.listOf(2, 3, 4),
    flags: ["--initial-cluster-state=existing"],
  });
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
    await cluster.start(number, {
      dataDir: join(cluster.folder, dataDir),
      initialCluster: `ignored=${cluster.peerUrl(4)}`,
    });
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

  test.each(["https", "http"] as const)("%s: replace, back up, maintain, restore", async (scheme) => {
    cluster = new GuideCluster(scheme, await freePorts(8));
    await bootstrap(cluster);
    await replaceMember(cluster);
    backUp(cluster);
    maintain(cluster);
    await restore(cluster);
    await expectRestored(cluster);
  });
});
