/** A cached hash is older than the data. Where that matters, it must neither hide corruption nor report any that is gone. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, put } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs, freePorts, program, runAsync } from "../support/process.ts";
import { compactAt, deferred, edit, enlarge, logged, metric } from "./large-members.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

let cluster: TestCluster;

const upstream = (): string => requireUpstreamEtcd("3.6").etcd;
const quorate = (...args: string[]) =>
  runAsync(program("quorate"), [...args, `--endpoints=${cluster.members[0].endpoint}`]);
const backUp = () =>
  quorate("backup", "save", "--keep=1", `--dir=${join(cluster.folder, "backups")}`, "--command-timeout=3s");
const write = (key = "k", value = "v"): Promise<number> =>
  eventually("a write succeeds", () => cluster.members[0].withClient((client) => put(client, key, value)));
const compact = async (members = cluster.members): Promise<void> => compactAt(members, await write());

/** Starts three large upstream members. */
async function start(): Promise<ClusterMember[]> {
  cluster = await TestCluster.bootstrap(
    [upstream(), upstream(), upstream()],
    ["--snapshot-count=10", "--snapshot-catchup-entries=5"],
  );
  await write("balance", "AMOUNT-1000");
  await enlarge(cluster.members[0]);
  await compact();
  return cluster.members;
}

/** The member keeps running, and so keeps its cached hashes. */
function corrupt(member: ClusterMember): void {
  edit(member, "AMOUNT-1000", "AMOUNT-9000");
}

async function restart(member: ClusterMember, command?: string, flags: readonly string[] = []): Promise<void> {
  await member.stop();
  await cluster.start(member, command, flags);
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(
  titleFor("3.6", "cached hashes"),
  { timeout: 3 * defaultTimeoutMs },
  () => {
    afterEach(() => cluster.close());

    test("corruption since the last compaction stops a replacement, and under the alarm a backup", async () => {
      const [m1, , m3] = await start();
      await cluster.moveLeader(m1);
      await write();
      corrupt(m1);
      const alarm = (action: AlarmAction) =>
        m1.withClient((client) => client.call(methods.alarm, { action, alarm: AlarmType.CORRUPT }));
      await alarm(AlarmAction.ACTIVATE);
      expect((await backUp()).stderr).toContain("is corrupt");
      await alarm(AlarmAction.DEACTIVATE);
      await m3.kill();
      const { stderr } = await quorate("member", "replace", "m3", "--with", `m3=${m3.peerUrl}`, "--command-timeout=3s");
      expect(stderr).toContain("no version has a majority");
    });

    test("a dispute outlasts the cached hashes", async () => {
      const [m1, m2, m3] = await start();
      const intact = /^Saved (\S+)/.exec((await backUp()).stdout)![1];
      await m3.stop();
      corrupt(m1);
      await compact([m1, m2]);
      expect((await backUp()).stdout).toContain("Disputed");
      await restart(m2, upstream());
      const { stdout } = await backUp();
      expect(stdout).toMatch(/Not compared.*Disputed/s);
      expect(stdout).not.toContain(intact);
    });

    test("a corrupt value that was compacted raises no alarm", async () => {
      const [m1, m2] = await start();
      await restart(m1, undefined, [`--quorate-backup-url=${join(cluster.folder, "repository")}`]);
      await eventually("the first base is compared", () => logged(m1, "the backup was not compared").length > 0);
      corrupt(m2);
      await compact();
      await write("balance");
      await compact();
      await write();
      await eventually("a base is compared", async () => {
        await quorate("backup", "base");
        return logged(m1, "compared the backup with the peers").length > 0;
      });
      await write();
      expect((await quorate("backup", "base")).code).toBe(0);
      expect(await metric(m2, "etcd_mvcc_hash_rev_duration_seconds_count")).toBe(1);
      expect(logged(m1, "on-demand corruption check")).toEqual([]);
    });

    test("a repair ends the deferred verification of its source", async () => {
      const [, m2, m3] = await start();
      await restart(m2);
      await cluster.moveLeader(m2);
      await m3.stop();
      for (let count = 0; count < 120; count++) await write();
      await cluster.start(m3);
      expect(await metric(m3, deferred)).toBe(1);
      await m2.stop();
      await write();
      writeFileSync(join(m2.dataDir, "member/snap/db"), Buffer.alloc(8192, 1), { flag: "r+" });
      await cluster.start(m2);
      expect(logged(m2, "replaced the database with a verified copy")).toHaveLength(1);
      expect(await m2.withClient((client) => get(client, "balance"))).toBe("AMOUNT-1000");
    });

    test("without /metrics on the client URLs, doctor uses the compactions that Kubernetes recorded", async () => {
      const members = await start();
      const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
      for (const [at, member] of members.entries())
        await restart(member, upstream(), [`--listen-client-http-urls=${urls[at]}`]);
      corrupt(members[2]);
      let revision = await write("compact_rev_key", "0");
      for (let round = 0; round < 2; round++) {
        const next = await write("compact_rev_key", `${revision}`);
        await compactAt(members, revision);
        revision = next;
      }
      expect((await quorate("doctor")).stdout).toContain("[inconsistent-data]");
      for (const endpoint of urls)
        expect(await metric({ endpoint }, "etcd_mvcc_hash_rev_duration_seconds_count")).toBe(0);
    });
  },
);
