/** The follower's start: what it rejects without writing anything, and the setups that it accepts. */
import { cpSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { describe, expect, onTestFinished, test } from "vitest";
import { put, withClient } from "../../support/client.ts";
import { initialClusterOf } from "../../support/cluster-member.ts";
import { eventually } from "../../support/eventually.ts";
import { emptyListing, s3Error, startMockS3, staticKeys } from "../../support/mock-s3.ts";
import { freePorts, removeFolder, runAsync, temporaryFolder } from "../../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { manyPuts } from "../workload.ts";
import { FollowedCluster } from "./followed-cluster.ts";

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "the start of the backup follower"), () => {
  test("fails with the reason, and writes nothing", async () => {
    const { etcd } = requireUpstreamEtcd("3.7");
    const site = await FollowedCluster.start(etcd, 2);
    const [member, other] = site.cluster.members;
    const follower = await site.planFollower(member);
    const copy = join(site.cluster.folder, "copy");
    cpSync(member.dataDir, copy, { recursive: true, filter: (path) => !path.endsWith(".tmp") });
    await member.withClient((client) => put(client, "after the copy", ""));
    const env = { ...staticKeys, AWS_EC2_METADATA_DISABLED: "true" };
    const bucket = await startMockS3(s3Error(403, "InvalidAccessKeyId"));
    const readOnly = await startMockS3((response, request) =>
      (request.method === "GET" ? emptyListing : s3Error(403, "AccessDenied"))(response, request),
    );
    const withoutEndpoints = follower.flags.filter((flag) => !flag.startsWith("--endpoints"));
    const cases: [flags: string[], message: string, endpoints?: string][] = [
      [[`--data-dir=${join(member.dataDir, "member")}`], "cannot read a WAL in"],
      [[`--data-dir=${other.dataDir}`], "belongs to member"],
      [[`--data-dir=${copy}`], "it is a copy"],
      [[], "must name only the member", `${member.endpoint},${other.endpoint}`],
      [[], "refused", `http://127.0.0.1:${(await freePorts(1))[0]}`],
      [[`--work-dir=${join(member.dataDir, "work")}`], "--work-dir must be outside the member's directory"],
      [[`--dir=${join(copy, "member", "snap", "db")}`], "is not a directory"],
      [["--dir=s3://bucket/prefix", `--s3-endpoint=${bucket.endpoint}`], "InvalidAccessKeyId"],
      [["--dir=s3://bucket/prefix", `--s3-endpoint=${readOnly.endpoint}`], "AccessDenied"],
      [[`--dir=${join(follower.workDir, "base.tmp")}`], "--dir must be outside --work-dir"],
      [[`--data-dir=${join(copy, "missing")}`, `--wal-dir=${join(member.dataDir, "member", "wal")}`], "does not exist"],
      [["--recipient=age1wrong"], "recipient"],
      [["--retention=0"], "would keep nothing"],
      [[`--listen=127.0.0.1:${member.ports.client}`], "cannot serve on"],
    ];
    for (const [flags, message, endpoints = member.endpoint] of cases) {
      const args = ["backup", "follow", ...withoutEndpoints, `--endpoints=${endpoints}`, ...flags];
      const { code, stderr } = await runAsync(site.quorate, args, env);
      expect(stderr).toContain(message);
      expect(code).toBeGreaterThan(0);
      expect([site.repository, follower.workDir, join(member.dataDir, "work")].filter(existsSync)).toEqual([]);
    }
  });

  test("reports a member that was restored into another directory, also after a restart", async () => {
    const { etcd, etcdctl, etcdutl } = requireUpstreamEtcd("3.7");
    const site = await FollowedCluster.start(etcd, 1);
    const [member] = site.cluster.members;
    const follower = await site.follow(member);
    const [snapshot, restored] = ["snapshot.db", "restored"].map((name) => join(site.cluster.folder, name));
    await member.withClient((client) => manyPuts(client, 50));
    await follower.caughtUp();
    await runAsync(etcdctl, [`--endpoints=${member.endpoint}`, "snapshot", "save", snapshot]);
    const identity = [
      `--name=${member.name}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      `--initial-cluster=${initialClusterOf([member])}`,
    ];
    await runAsync(etcdutl, ["snapshot", "restore", snapshot, `--data-dir=${restored}`, ...identity]);
    await member.stop();
    await site.cluster.start(member, etcd, [`--data-dir=${restored}`]);
    const isReported = async (): Promise<boolean> => (await follower.health()).reason.includes("from before a restore");
    await eventually("the follower is unhealthy", isReported, { pauseMs: 200 });
    expect(await follower.metric("window_end_revision")).toBe(0);
    await follower.end("SIGTERM");
    expect((await site.run("backup", "follow", ...follower.flags)).stderr).toContain("from before a restore");
  });

  test("needs the root role, and works with --wal-dir and encryption", async () => {
    const { etcd, etcdctl } = requireUpstreamEtcd("3.7");
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const walDir = `--wal-dir=${join(folder, "wal")}`;
    const site = await FollowedCluster.start(etcd, 1, [walDir, "--bcrypt-cost=4"]);
    const [member] = site.cluster.members;
    const control = async (line: string): Promise<void> =>
      expect(await runAsync(etcdctl, [`--endpoints=${member.endpoint}`, ...line.split(" ")])).toMatchObject({
        code: 0,
      });
    for (const line of ["user add root:secret", "user grant-role root root", "user add reader:secret", "auth enable"])
      await control(line);
    const identity = await generateIdentity();
    writeFileSync(join(folder, "identity"), identity);
    const follower = await site.planFollower(member, [walDir, `--recipient=${await identityToRecipient(identity)}`]);
    const errorAs = async (...flags: string[]): Promise<string> =>
      (await site.run("backup", "follow", ...follower.flags, ...flags)).stderr;
    expect(await errorAs()).toContain("user name is empty");
    expect(await errorAs("--user=root:wrong")).toContain("authentication failed");
    expect(await errorAs("--user=reader:secret")).toContain("needs a user with the root role");
    expect([site.repository, follower.workDir].filter(existsSync)).toEqual([]);
    follower.start(["env", "ETCDCTL_USER=root:secret"]);
    await eventually("it is healthy", async () => (await follower.health()).status === 200, { pauseMs: 200 });
    expect(await errorAs("--user=root:secret", "--listen=")).toContain("another process uses the work directory");
    // A restart invalidates the follower's token.
    await member.stop();
    await site.cluster.start(member, etcd);
    const root = { user: "root", password: "secret" };
    await withClient(member.endpoint, (client) => put(client, "key", "value"), root);
    await eventually("it is uploaded", async () => (await follower.metric("window_end_revision")) === 2, {
      pauseMs: 200,
    });
    await control("--user=root:secret auth disable");
    await follower.caughtUp();
    expect(await follower.end("SIGTERM")).toBe(0);
    expect(await site.restore()).toContain("--identity-file");
    await site.expectRestorable(member, `--identity-file=${join(folder, "identity")}`);
  });
});
