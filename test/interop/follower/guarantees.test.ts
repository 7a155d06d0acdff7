/** Guarantees 1, 2, 3 and 5 of decision 0023, with upstream etcd. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Metrics } from "../../../src/base/metrics-reader.ts";
import { methods } from "../../../src/client/methods.ts";
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  Compare,
  RangeRequest,
  RequestOp,
} from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { PutRequest, TxnRequest } from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { choicesIn } from "../../backup/scenario.ts";
import { bytes, put, withClient } from "../../support/client.ts";
import type { ClusterMember } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { isSample } from "../../support/nightly-files.ts";
import { releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { mixedLoad, retrying } from "../workload.ts";
import { callOptions, FollowedCluster } from "./followed-cluster.ts";
import { patiently } from "./follower-process.ts";

const none = new Uint8Array(0);

function operation(fields: Partial<RequestOp>): RequestOp {
  return { ...RequestOp.decode(none), ...fields };
}

function putOf(key: string): RequestOp {
  return operation({ requestPut: { ...PutRequest.decode(none), key: bytes(key) } });
}

function write(member: ClusterMember, key: string, value = ""): Promise<number> {
  return member.withClient((client) => put(retrying(client), key, value));
}

async function compact(member: ClusterMember): Promise<void> {
  const revision = BigInt(await write(member, "before a compaction"));
  await member.withClient((client) => client.call(methods.compact, { revision, physical: true }, callOptions));
}

async function metricsOf({ endpoint }: ClusterMember): Promise<Metrics> {
  return new Metrics(await (await fetch(`${endpoint}/metrics`)).text());
}

function walOf({ dataDir }: ClusterMember): Buffer {
  const folder = join(dataDir, "member", "wal");
  return readFileSync(join(folder, readdirSync(folder).find((name) => name.endsWith(".wal")) ?? ""));
}

for (const release of releasesOr("3.7")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "the backup follower"), () => {
    const start = (count: number, flags: readonly string[] = []): Promise<FollowedCluster> =>
      FollowedCluster.start(requireUpstreamEtcd(release).etcd, count, flags);

    test("works on a read-only mount, proposes nothing, causes no scan, and stores an idle member's last write", async () => {
      const site = await start(1);
      const [member] = site.cluster.members;
      await member.withClient((client) => mixedLoad(client, 1));
      const proposals = async (): Promise<unknown> =>
        (await metricsOf(member)).value("etcd_server_proposals_committed_total");
      const before = await proposals();
      const follower = await site.planFollower(member);
      const script = 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && exec "$@"';
      follower.start(["unshare", "--map-root-user", "--mount", "sh", "-c", script, member.dataDir]);
      await follower.caughtUp();
      expect(await proposals()).toBe(before);
      for (const seed of [2, 3, 4]) {
        await member.withClient((client) => mixedLoad(client, seed));
        await follower.caughtUp();
      }
      await write(member, "the last write");
      await follower.caughtUp();
      const metrics = await metricsOf(member);
      const handled = (method: string): unknown =>
        metrics.value("grpc_server_handled_total", { grpc_method: method, grpc_code: "OK" });
      expect(handled("HashKV")).toBeGreaterThan(0);
      expect(metrics.value("etcd_mvcc_hash_rev_duration_seconds_count")).toBe(0);
      // One for the replica, and one for the base.
      expect(handled("Snapshot")).toBe(2);
      expect(readFileSync("/proc/locks", "utf8")).not.toMatch(new RegExp(`POSIX.* ${follower.process?.pid} `));
      expect(follower.log).not.toMatch(/"level":"(warn|error)"/);
      await follower.end("SIGKILL");
      await site.expectRestorable(member);
    });

    // The others run only in the nightly steps.
    if (isSample) return;

    test("reports a cut-off member, and omits the entries that a new leader overwrites", async () => {
      const site = await start(3);
      const { cluster } = site;
      const [member, ...others] = cluster.members;
      await cluster.moveLeader(member);
      const follower = await site.follow(member);
      await Promise.all(others.map((other) => other.kill()));
      await member.withClient(async (client) => {
        const user = { name: "never committed", options: { noPassword: true } };
        await expect(client.call(methods.userAdd, user, { timeoutMs: 1_000 })).rejects.toThrow();
      });
      expect(walOf(member).includes("never committed")).toBe(true);
      await eventually("the lag grows", async () => Number(await follower.metric("lag_seconds")) > 5, patiently);
      expect(await follower.health()).toMatchObject({ status: 503, reason: expect.stringContaining("no leader") });
      member.process?.signal("SIGSTOP");
      await Promise.all(others.map((other) => cluster.start(other, site.etcd)));
      await write(others[0], "committed");
      member.process?.signal("SIGCONT");
      await write(member, "later");
      await follower.caughtUp();
      expect(follower.count("replacing the replica")).toBe(0);
      expect(await site.restore()).toMatchObject({ users: [] });
      await site.expectRestorable(member);
    });

    test("continues without a gap when the uploader's machine is lost", async () => {
      const site = await start(3);
      const flags = ["--base-interval=3s", "--retention=2"];
      const followers = await Promise.all(site.cluster.members.map((member) => site.follow(member, flags)));
      const uploader = await eventually(
        "one follower uploads",
        async () => {
          await write(site.cluster.running(), "key");
          const roles = await Promise.all(followers.map((follower) => follower.metric("uploader")));
          return roles.filter((role) => role === 1).length === 1 && followers[roles.indexOf(1)];
        },
        patiently,
      );
      await Promise.all([uploader.end("SIGKILL"), uploader.member.kill()]);
      const survivors = followers.filter((follower) => follower !== uploader);
      const [{ member }] = survivors;
      await site.cluster.leader();
      await member.withClient((client) => mixedLoad(retrying(client), 1));
      const hasPruned = async (): Promise<boolean> =>
        (await write(member, "key")) > 0 && survivors.some((follower) => follower.count("deleted expired backups") > 0);
      await eventually("a survivor has applied the retention", hasPruned, patiently);
      for (const follower of survivors) {
        await follower.caughtUp();
        expect(await follower.metric("gaps_total")).toBe(0);
        expect(await follower.end("SIGTERM")).toBe(0);
      }
      await site.expectRestorable(member);
      expect(await site.run("backup", "verify", site.repository)).toMatchObject({ code: 0 });
    });

    test("records a mismatch if the hash of a compaction differs from the replica's", async () => {
      const site = await start(1);
      const [member] = site.cluster.members;
      const follower = await site.follow(member);
      await write(member, "key", "original value");
      await follower.caughtUp();
      await write(member, "other key");
      const { revision } = await member.status();
      await follower.caughtUp();
      await follower.end("SIGTERM");
      const replica = join(follower.workDir, "replica.db");
      writeFileSync(replica, readFileSync(replica, "latin1").replaceAll("original value", "modified value"), "latin1");
      follower.start();
      await follower.caughtUp();
      await compact(member);
      await compact(member);
      await eventually(
        "it is reported",
        async () => (await follower.metric("problem", { kind: "mismatch" })) === 1,
        patiently,
      );
      expect(await site.run("backup", "verify", site.repository)).toMatchObject({ code: 1 });
      const target = [`--to-revision=${revision}`, `--data-dir=${join(site.cluster.folder, "unconfirmed")}`];
      const refused = await site.run("restore", `--from=${site.repository}`, ...target);
      expect(refused.code).toBe(1);
      const accepted = await site.run(
        "restore",
        `--from=${site.repository}`,
        ...target,
        ...choicesIn(refused.stderr)[0],
      );
      expect(accepted).toMatchObject({ code: 0, stderr: expect.stringContaining("had another hash than the member") });
    });
  });
}

/** docs/reference/compatibility.md lists these requests under "Where upstream members disagree". */
const disagreements = [
  {
    release: "3.6",
    name: "rejects a transaction that a replay applies",
    send: async (member: ClusterMember): Promise<void> => {
      await compact(member);
      const compacted = operation({ requestRange: { ...RangeRequest.decode(none), key: bytes("key"), revision: 1n } });
      const request = { success: [compacted, putOf("disputed")] };
      await expect(member.withClient((client) => client.call(methods.txn, request, callOptions))).rejects.toThrow(
        "compacted",
      );
    },
  },
  {
    release: "3.5",
    name: "applies a transaction that a replay rejects",
    send: (member: ClusterMember): Promise<void> =>
      withClient(member.endpoint, async (client) => {
        const alarm = { memberID: (await member.status()).memberId, alarm: AlarmType.NOSPACE };
        await client.call(methods.alarm, { ...alarm, action: AlarmRequest_AlarmAction.ACTIVATE }, callOptions);
        const nested = operation({ requestTxn: { ...TxnRequest.decode(none), success: [putOf("disputed")] } });
        await client.call(methods.txn, { success: [nested] }, callOptions);
        await client.call(methods.alarm, { ...alarm, action: AlarmRequest_AlarmAction.DEACTIVATE }, callOptions);
      }),
  },
] as const;

test.skipIf(upstreamEtcd("3.6") === undefined).each(isSample ? [true] : [false, true])(
  titleFor(
    "3.6",
    "rejects a transaction, and a later one makes the revisions equal again: the timeline ends before it (compacted: %s)",
  ),
  async (isCompacted) => {
    const site = await FollowedCluster.start(requireUpstreamEtcd("3.6").etcd, 1);
    const [member] = site.cluster.members;
    const follower = await site.follow(member);
    await follower.caughtUp();
    await follower.end("SIGTERM");
    await disagreements[0].send(member);
    const compare = [{ ...Compare.decode(none), key: bytes("disputed"), version: 0n }];
    const requestPut = { ...putOf("disputed").requestPut!, value: bytes("acknowledged") };
    const creation = { compare, success: [operation({ requestPut })] };
    expect(await member.withClient((client) => client.call(methods.txn, creation, callOptions))).toMatchObject({
      succeeded: true,
    });
    await write(member, "later");
    if (isCompacted) await compact(member);
    follower.start();
    await follower.caughtUp();
    await site.expectRestorable(member);
    expect(follower.count("Where upstream members disagree")).toBe(1);
  },
);

for (const { release, name, send } of disagreements.slice(0, isSample ? 1 : undefined)) {
  test.skipIf(upstreamEtcd(release) === undefined)(
    titleFor(release, `${name}: the timeline ends before it, also if the follower was down`),
    async () => {
      const site = await FollowedCluster.start(requireUpstreamEtcd(release).etcd, 1);
      const [member] = site.cluster.members;
      const follower = await site.follow(member);
      await send(member);
      await eventually("the gap is reported", async () => (await follower.metric("gaps_total")) === 1, patiently);
      await follower.caughtUp();
      await site.expectRestorable(member);
      await follower.end("SIGTERM");
      await send(member);
      const revision = await write(member, "in the gap");
      await write(member, "in the next base");
      follower.start();
      await follower.caughtUp();
      expect(follower.count("differs from a replay")).toBe(2);
      expect(await site.restore(`--to-revision=${revision}`)).toContain("is not restorable");
      await site.expectRestorable(member);
    },
  );
}
