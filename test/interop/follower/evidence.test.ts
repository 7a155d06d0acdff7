/** Guarantees 1 to 3 of decision 0024, with followers of upstream etcd whose member is corrupt or has diverged. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { SeededRandom } from "../../../src/platform/virtual/random.ts";
import { Backend } from "../../../src/storage/backend/backend.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { KeyValue } from "../../../src/wire/gen/mvccpb/kv.ts";
import { choicesIn } from "../../backup/scenario.ts";
import { bytes, put } from "../../support/client.ts";
import type { ClusterMember } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { testPlatform } from "../../support/member.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { retrying } from "../workload.ts";
import { callOptions, currentState, FollowedCluster, type State } from "./followed-cluster.ts";
import { type FollowerProcess, patiently } from "./follower-process.ts";

const random = new SeededRandom(Number(process.env["QUORATE_SEED"] ?? 1));

function write(member: ClusterMember, key = `k${random.below(3)}`, value = `${random.below(1e6)}`): Promise<number> {
  return member.withClient((client) => put(retrying(client), key, value));
}

/** A follower compares the hash of a compaction after the next one. */
async function compactTwice(member: ClusterMember): Promise<void> {
  for (let count = 0; count < 2; count++) {
    for (let writes = random.below(3); writes > 0; writes--) await write(member);
    const revision = BigInt(await write(member));
    await member.withClient((client) => client.call(methods.compact, { revision, physical: true }, callOptions));
  }
}

async function changeDatabase(
  site: FollowedCluster,
  member: ClusterMember,
  change: (path: string) => unknown,
): Promise<void> {
  await member.stop();
  await change(join(member.dataDir, "member", "snap", "db"));
  await site.cluster.start(member, site.etcd);
}

function corrupt(path: string): void {
  writeFileSync(path, readFileSync(path, "latin1").replaceAll("AMOUNT-1000", "AMOUNT-9000"), "latin1");
}

/** All later writes get another revision than at the peers. */
async function addRevision(path: string): Promise<void> {
  const { disk, clock, log } = testPlatform();
  const backend = await Backend.open(disk, clock, log, path, {});
  const main = (backend.lastRow()?.main ?? 0) + 1;
  const pair = { key: bytes("extra"), createRevision: BigInt(main), modRevision: BigInt(main), version: 1n };
  backend.putRow(main, 0, false, KeyValue.encode(KeyValue.create(pair)).finish());
  await backend.commit();
  await backend.close();
}

function untilUnhealthy(follower: FollowerProcess, reason: RegExp): Promise<unknown> {
  return eventually(
    `the follower reports ${reason}`,
    async () => reason.test((await follower.health()).reason),
    patiently,
  );
}

function balanceIn(state: State | string): string | undefined {
  return typeof state === "string" ? state : /AMOUNT-\d+/.exec(state.keys.join())?.[0];
}

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "the evidence of a backup follower"), () => {
  const start = async (count: number, flags: readonly string[] = []) => {
    const site = await FollowedCluster.start(requireUpstreamEtcd("3.7").etcd, count);
    const [member] = site.cluster.members;
    await write(member, "balance", "AMOUNT-1000");
    await write(member);
    const follower = await site.follow(member, flags);
    const latest = async (): Promise<string | undefined> =>
      /^Latest state: (\w+)/m.exec((await site.run("backup", "list", `--dir=${site.repository}`)).stdout)?.[1];
    const bases = (): string[] =>
      readdirSync(site.repository, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".db"));
    return { site, member, follower, latest, bases };
  };

  test("a sole member's corruption stays against both sides after a new replica and base", async () => {
    const { site, member, follower, latest, bases } = await start(1, ["--retention=1"]);
    const [intact] = bases();
    await changeDatabase(site, member, corrupt);
    await compactTwice(member);
    await eventually("there is a new base", () => write(member).then(() => bases().length > 1), patiently);
    await untilUnhealthy(follower, /mismatch/);
    const bad = { kind: "continuous", verdict: "bad" };
    await eventually("the follower has judged that base", async () => (await follower.metric("verdict", bad)) === 1);
    expect(await latest()).toBe("bad");
    expect((await site.run("backup", "verify", site.repository, "--newest")).code).not.toBe(0);
    expect(bases()).toContain(intact);
    const refusal = await site.restore();
    const balances = [];
    for (const flags of choicesIn(refusal as string)) balances.push(balanceIn(await site.restore(...flags)));
    expect(new Set(balances)).toEqual(new Set(["AMOUNT-1000", "AMOUNT-9000"]));
  });

  test("a peer confirms the replica, so the corrupt member is not copied and the backup continues", async () => {
    const { site, member, follower, latest, bases } = await start(3);
    await changeDatabase(site, member, corrupt);
    await compactTwice(member);
    await untilUnhealthy(follower, /may be corrupt.*of a peer/);
    const revision = await write(member);
    await eventually(
      "it is uploaded",
      async () => (await follower.metric("window_end_revision")) === revision,
      patiently,
    );
    expect([await latest(), bases().length]).toEqual(["unchecked", 1]);
    await site.expectRestorable(site.cluster.members[1]);
  });

  test("a member that a majority contradicts is not copied again", async () => {
    const site = await FollowedCluster.start(requireUpstreamEtcd("3.7").etcd, 3);
    const [member] = site.cluster.members;
    await write(member, "balance", "AMOUNT-1000");
    // The follower compares the newest write before it starts.
    await write(member);
    await changeDatabase(site, member, corrupt);
    const follower = await site.follow(member, ["--base-interval=5s"]);
    await compactTwice(member);
    await untilUnhealthy(follower, /hash differs from that of a majority/);
    const revision = await write(member);
    await eventually(
      "it is uploaded",
      async () => (await follower.metric("window_end_revision")) === revision,
      patiently,
    );
    expect(readdirSync(join(site.repository, "timelines"))).toHaveLength(1);
    expect((await site.run("backup", "list", `--dir=${site.repository}`)).stdout).toContain("Latest state: bad");
  });

  test("no replica or base is taken from a member that a CORRUPT alarm names", async () => {
    const { site, member, follower } = await start(1);
    const alarm = {
      action: AlarmRequest_AlarmAction.ACTIVATE,
      alarm: AlarmType.CORRUPT,
      memberID: (await member.status()).memberId,
    };
    await member.withClient((client) => client.call(methods.alarm, alarm, callOptions));
    await untilUnhealthy(follower, /a CORRUPT alarm names the member/);
    const second = await site.planFollower(member, [`--work-dir=${join(site.cluster.folder, "second")}`]);
    second.start();
    await untilUnhealthy(second, /no replica is created/);
    await member.withClient((client) =>
      client.call(methods.alarm, { ...alarm, action: AlarmRequest_AlarmAction.DEACTIVATE }, callOptions),
    );
    await Promise.all([follower.caughtUp(), second.caughtUp()]);
  });

  test("the follower of a diverged member does not take over, and the latest state restores", async () => {
    const { site, member, follower, latest } = await start(3);
    const diverged = site.cluster.members[2];
    await changeDatabase(site, diverged, addRevision);
    const standby = await site.planFollower(diverged);
    standby.start();
    await eventually(
      "it sees the difference",
      () => write(member).then(() => standby.count("has diverged") > 0),
      patiently,
    );
    await follower.caughtUp();
    await follower.end("SIGTERM");
    const state = await member.withClient(currentState);
    await write(member);
    await eventually("it refuses", () => standby.count("no timeline is started") > 0, patiently);
    expect((await standby.health()).status).toBe(503);
    expect(await latest()).not.toBe("bad");
    expect(await site.restore()).toEqual(state);
  });

  test("a base is good once a peer has confirmed a compaction and a replay has reached it", async () => {
    const { site, member, follower } = await start(3, ["--base-interval=5s"]);
    const isGood = async (): Promise<boolean> => {
      await compactTwice(member);
      return (await follower.metric("good_revision", { kind: "continuous" })) !== 0;
    };
    await eventually("a point is good", isGood, { ...patiently, pauseMs: 2_000 });
    expect((await site.run("backup", "list", `--dir=${site.repository}`)).stdout).toMatch(
      /^Newest good point: revision/,
    );
  });
});
