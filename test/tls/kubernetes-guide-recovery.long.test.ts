/**
 * The Kubernetes page from "Replacing a failed etcd member" to "Restoring an etcd cluster", with its command lines as they
 * stand there: on a cluster under TLS, as kubeadm makes it, and on one without.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, runToEnd, temporaryFolder } from "../support/process.ts";
import { titleOf } from "../support/tls-fixture.ts";
import { clientFlags, memberFiles, TlsMember } from "../support/tls-member.ts";

/** Keys before the snapshot, and where the restored store goes on. */
const keys = 40;
const bump = 1_000_000_000;

type Scheme = "http" | "https";

interface StartOptions {
  readonly dataDir: string;
  readonly initialCluster: string;
  readonly flags?: readonly string[];
}

/** Members `member1` to `member4`, each with its ports, and the tools in a folder beside them. */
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

  /** Waits for nothing: a member is ready when the others are. */
  async start(number: number, { flags = [], ...options }: StartOptions): Promise<void> {
    const files = this.#scheme === "https" ? memberFiles(this.#pair, this.#authority) : [];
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
      await this.#running.get(number)?.stop();
      this.#running.delete(number);
    }
  }

  async close(): Promise<void> {
    await this.stop(...this.#running.keys());
    removeFolder(this.folder);
  }

  /** `etcdctl` to these members. @returns what it prints. @throws when it fails. */
  ctl(numbers: readonly number[], ...args: string[]): string {
    const { code, stdout, stderr } = this.tryCtl(numbers, ...args);
    expect(code, `etcdctl ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  tryCtl(numbers: readonly number[], ...args: string[]): ReturnType<typeof runToEnd> {
    const endpoints = numbers.map((number) => `${this.#scheme}://127.0.0.1:${this.#portsOf(number)[0]}`).join(",");
    const identity = this.#scheme === "https" ? clientFlags(this.#authority, this.#pair) : [];
    return this.#run("etcdctl", ["--endpoints", endpoints, ...identity, ...args]);
  }

  /** A tool that works on files. @throws when it fails. */
  offline(tool: "etcdctl" | "etcdutl", ...args: string[]): string {
    const { code, stdout, stderr } = this.#run(tool, args);
    expect(code, `${tool} ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  #run(tool: "etcdctl" | "etcdutl", args: readonly string[]): ReturnType<typeof runToEnd> {
    return runToEnd(program(tool), args, { env: { ETCDCTL_API: "3" }, cwd: this.folder });
  }

  #portsOf(number: number): [number, number] {
    return [this.#ports[2 * number - 2], this.#ports[2 * number - 1]];
  }
}

const linesOf = (text: string): string[] => text.trim().split("\n");

async function found(page: GuideCluster): Promise<void> {
  for (const number of [1, 2, 3]) {
    await page.start(number, { dataDir: join(page.folder, `data${number}`), initialCluster: page.listOf(1, 2, 3) });
  }
  await page.allReady();
  for (let key = 0; key < keys; key++) page.ctl([1], "put", `/registry/pods/p${key}`, `value ${key}`);
}

/** "Replacing a failed etcd member": the first goes, a fourth comes. */
async function replaceMember(page: GuideCluster): Promise<void> {
  await page.stop(1);
  const list = linesOf(await eventually("the others answer", () => page.ctl([2, 3], "member", "list")));
  expect(list).toHaveLength(3);
  const [failed] = list.find((line) => line.includes("member1"))!.split(",");
  expect(page.ctl([2, 3], "member", "remove", failed)).toMatch(/^Member +[0-9a-f]+ removed from cluster/);
  const added = await eventually("member4 may be added", () =>
    page.ctl([2, 3], "member", "add", "member4", `--peer-urls=${page.peerUrl(4)}`),
  );
  expect(added).toContain(`ETCD_INITIAL_CLUSTER_STATE="existing"`);
  await page.start(4, {
    dataDir: join(page.folder, "data4"),
    initialCluster: page.listOf(2, 3, 4),
    flags: ["--initial-cluster-state=existing"],
  });
  await page.allReady();
}

/** "Backing up an etcd cluster", to `snapshotdb`. */
function backUp(page: GuideCluster): void {
  expect(page.ctl([4], "snapshot", "save", "snapshotdb")).toContain("Snapshot saved at snapshotdb\n");
  for (const tool of ["etcdctl", "etcdutl"] as const) {
    const status = page.offline(tool, "--write-out=table", "snapshot", "status", "snapshotdb");
    expect(status).toMatch(new RegExp(`\\| +[0-9a-f]+ \\| +${keys + 1} \\| +${keys} \\| +[0-9.]+ kB \\|`));
  }
}

function maintain(page: GuideCluster): void {
  page.ctl([2, 3, 4], "put", "/registry/pods/late", "after the snapshot");
  expect(page.ctl([2], "compaction", String(keys), "--physical")).toBe(`compacted revision ${keys}\n`);
  expect(linesOf(page.ctl([2], "defrag", "--cluster"))).toHaveLength(3);
  expect(page.ctl([2, 3, 4], "alarm", "list")).toBe("");
}

/** "Restoring an etcd cluster": everything stops, and every member is restored from one file. */
async function restore(page: GuideCluster): Promise<void> {
  await page.stop(2, 3, 4);
  mkdirSync(join(page.folder, "restored"));
  for (const number of [1, 2, 3]) {
    const dataDir = join("restored", `member${number}`);
    page.offline(
      number === 3 ? "etcdctl" : "etcdutl",
      "snapshot",
      "restore",
      "--data-dir",
      dataDir,
      "snapshotdb",
      `--name=member${number}`,
      `--initial-cluster=${page.listOf(1, 2, 3)}`,
      `--initial-advertise-peer-urls=${page.peerUrl(number)}`,
      "--initial-cluster-token=restored",
      `--bump-revision=${bump}`,
      "--mark-compacted",
    );
    // A member that has data does not look at the list.
    await page.start(number, { dataDir: join(page.folder, dataDir), initialCluster: `ignored=${page.peerUrl(4)}` });
  }
  await page.allReady();
}

async function expectRestored(page: GuideCluster): Promise<void> {
  const { members } = JSON.parse(page.ctl([1], "member", "list", "-w", "json")) as { members: { name: string }[] };
  expect(members.map(({ name }) => name).sort()).toEqual(["member1", "member2", "member3"]);
  const pairs = page.ctl([2], "get", "/registry/", "--prefix", "--keys-only", "-w", "fields");
  expect(pairs).toContain(`"Revision" : ${bump + keys + 1}`);
  expect(pairs).toContain(`"Count" : ${keys}`);
  // Who watches from an old revision learns that it has to list anew.
  const watch = page.tryCtl([3], "watch", "/registry/", "--prefix", "--rev", String(keys));
  expect(watch.code).toBe(5);
  expect(watch.stderr).toContain("etcdserver: mvcc: required revision has been compacted");
  page.ctl([1], "put", "/registry/pods/new", "life goes on");
  await eventually("all members hold the same", () => {
    const hashes = linesOf(page.ctl([1], "endpoint", "hashkv", "--cluster"));
    expect(hashes).toHaveLength(3);
    expect(new Set(hashes.map((line) => line.split(", ").slice(1).join())).size).toBe(1);
  });
}

describe.skipIf(certificatesMissing !== undefined)(titleOf("the page's worst day"), () => {
  let page: GuideCluster | undefined;
  afterEach(() => page?.close());

  test.each(["https", "http"] as const)("%s: replace, back up, maintain, restore", async (scheme) => {
    page = new GuideCluster(scheme, await freePorts(8));
    await found(page);
    await replaceMember(page);
    backUp(page);
    maintain(page);
    await restore(page);
    await expectRestored(page);
  });
});
