/**
 * One of three members has its database altered on disk. quorate and upstream etcd each act as the checking leader and
 * as the corrupt member. The results of the checks and their effects must equal those in an all-upstream cluster.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { methods } from "../../src/client/methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { PutRequest, RangeRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, get, put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs, runAsync, ServerProcess } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { commandOf, type Kind } from "./mixed-cluster.ts";
import { retrying } from "./workload.ts";

const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });

const initialCheck = "--feature-gates=InitialCorruptCheck=true";
const periodicCheck = ["--corrupt-check-time=1s"];
const compactHashCheck = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=1s"];

const corrupt = "etcdserver: corrupt cluster";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

/**
 * What clients and operators see while the alarm is raised, with the member ID replaced by `ID`. If the altered member
 * is the leader, the interim leader may have detected the corruption first, so there may be two alarms.
 */
async function effects({ endpoint }: ClusterMember): Promise<unknown> {
  const { etcdctl } = requireUpstreamEtcd("3.6");
  const key = bytes("k");
  return withClient(endpoint, async (client) => {
    const outcomeOf = async (call: Promise<unknown>): Promise<unknown> => {
      return call.then(
        () => "done",
        (error: Error) => error.message,
      );
    };
    const readOnly = { requestRange: RangeRequest.create({ key }) };
    const write = { requestPut: PutRequest.create({ key, value: key }) };
    const calls = {
      put: () => put(client, "k", "v"),
      deleteRange: () => client.call(methods.deleteRange, { key }),
      writingTxn: () => client.call(methods.txn, { success: [write] }),
      readingTxn: () => client.call(methods.txn, { success: [readOnly] }),
      range: () => get(client, "k"),
      serializable: () => client.call(methods.range, { key, serializable: true }),
      compact: () => client.call(methods.compact, { revision: 3n }),
      leaseGrant: () => client.call(methods.leaseGrant, { ID: 7n, TTL: 100n }),
      leaseRevoke: () => client.call(methods.leaseRevoke, { ID: 5n }),
      hashKv: () => client.call(methods.hashKv, {}),
    };
    const results: Record<string, unknown> = {};
    for (const [name, call] of Object.entries(calls)) results[name] = await outcomeOf(call());
    for (const path of [
      "health",
      "health?serializable=true",
      "health?exclude=CORRUPT",
      "livez",
      "readyz",
      "readyz?verbose",
    ]) {
      const response = await fetch(`${endpoint}/${path}`);
      // Upstream lists its checks in map iteration order.
      results[path] = [response.status, ...(await response.text()).split("\n").toSorted()];
    }
    const { errors } = await client.call(methods.status, {});
    const list = await runAsync(etcdctl, ["--endpoints", endpoint, "alarm", "list"]);
    const health = await runAsync(etcdctl, ["--endpoints", endpoint, "endpoint", "health"]);
    const normalize = (text: string): string =>
      text
        .replaceAll(/memberID:\d+/g, "memberID:ID")
        .replaceAll(endpoint, "ENDPOINT")
        .replace(/took = \S+/, "");
    const alarms = (lines: readonly string[]): string[] => [...new Set(lines.map(normalize))];
    results["etcdctl"] = [
      list.code,
      alarms(list.stdout.split("\n")),
      list.stderr,
      health.code,
      normalize(health.stdout),
    ];
    results["status"] = alarms(errors);
    return results;
  });
}

/** Changes one byte of a stored value, as a faulty disk or a bug might. */
async function alter({ dataDir }: ClusterMember): Promise<void> {
  const db = BoltDb.open(disk, `${dataDir}/member/snap/db`);
  const tx = db.begin(true);
  const bucket = tx.bucket(bytes("key"))!;
  const cursor = bucket.cursor();
  expect(cursor.first()).toBe(true);
  const [key, value] = [Buffer.from(cursor.key), Buffer.from(cursor.value)];
  value[value.lastIndexOf("right")] = "w".charCodeAt(0);
  bucket.put(key, value);
  await tx.commit();
  db.close();
}

function countLines({ lines }: ClusterMember, text: string): number {
  return lines.filter((line) => line.includes(text)).length;
}

interface Scenario {
  readonly kinds: readonly Kind[];
  readonly flags: readonly string[];
  readonly isLeaderAltered: boolean;
}

/** Starts three members with the first as leader. The first or the second is altered while it is down. */
async function alteredCluster({
  kinds,
  flags,
  isLeaderAltered,
}: Scenario): Promise<{ leader: ClusterMember; altered: ClusterMember }> {
  cluster = await TestCluster.bootstrap(kinds.map(commandOf), flags);
  const { members } = cluster;
  const [leader, follower] = members;
  const altered = isLeaderAltered ? leader : follower;
  await withClient(leader.endpoint, async (client) => {
    const caller = retrying(client);
    await caller.call(methods.leaseGrant, { ID: 5n, TTL: 10_000n });
    for (let index = 0; index < 10; index++) await put(caller, `k/${index}`, "right");
  });
  await cluster.hashes();
  // A mismatch in the first comparison with a peer counts as a different history and isolates the peer. A quorate peer is
  // compared if it has not dialed back after 3 s, which is also how a restart at that moment appears.
  await sleep(3_000);
  await eventually("the first comparisons have ended", () =>
    members.every((member) => countLines(member, "started comparing") === countLines(member, "stopped comparing")),
  );
  await altered.stop();
  await alter(altered);
  await cluster.start(altered, commandOf(kinds[isLeaderAltered ? 0 : 1]));
  await cluster.step("the first member becomes the leader", () => cluster!.moveLeader(leader));
  return { leader, altered };
}

async function raisedAlarms({ endpoint }: ClusterMember): Promise<bigint[]> {
  const { alarms } = await withClient(endpoint, (client) => client.call(methods.alarm, {}));
  expect(alarms.every(({ alarm }) => alarm === AlarmType.Corrupt)).toBe(true);
  expect(alarms).not.toEqual([]);
  return alarms.map(({ memberID }) => memberID);
}

const mixes: readonly (readonly Kind[])[] = [
  ["quorate", "3.6", "3.6"],
  ["quorate", "3.6", "quorate"],
  ["quorate", "quorate", "3.6"],
  ["3.6", "quorate", "3.6"],
  ["3.6", "quorate", "quorate"],
  ["3.6", "3.6", "quorate"],
];

/** The effects in the all-upstream cluster, which runs first and is the reference for the other clusters. */
const reference = new Map<string, unknown>();

describe.skipIf(upstreamEtcd("3.6") === undefined)(
  titleFor("3.6", "one member was altered"),
  { timeout: 6 * defaultTimeoutMs },
  () => {
    for (const kinds of [["3.6", "3.6", "3.6"] as const, ...mixes, ["quorate", "quorate", "quorate"] as const]) {
      const title = kinds.join(", ");
      test.each([
        ["a follower, detected by the periodic check", periodicCheck, false],
        ["the leader, detected by the periodic check", periodicCheck, true],
        ["a follower, detected by the compact hash check", compactHashCheck, false],
        ["the leader, detected by the compact hash check", compactHashCheck, true],
      ])(`${title}: %s`, async (_, flags, isLeaderAltered) => {
        const { leader, altered } = await alteredCluster({ kinds, flags, isLeaderAltered });
        const { members } = cluster!;
        if (flags === compactHashCheck)
          await withClient(leader.endpoint, (client) => retrying(client).call(methods.compact, { revision: 6n }));
        const ids = await Promise.all(members.map(async (member) => (await member.status()).memberId));
        // Upstream's periodic check trusts the leader, and blames the follower with the smallest ID.
        const followerIds = ids.filter((id) => id !== ids[0]).toSorted((a, b) => (a < b ? -1 : 1));
        const blamesFollower = isLeaderAltered && flags === periodicCheck && kinds[0] !== "quorate";
        const expected = blamesFollower ? followerIds[0] : ids[members.indexOf(altered)];
        for (const member of members) {
          await cluster!.step(`${member.name} reports the alarm`, () =>
            eventually("the alarm is raised", async () => expect(await raisedAlarms(member)).toContain(expected)),
          );
          const observed = await effects(member);
          expect(observed).toMatchObject({ put: corrupt, deleteRange: corrupt, writingTxn: corrupt, compact: corrupt });
          reference.set("effects", reference.get("effects") ?? observed);
          expect(observed).toEqual(reference.get("effects"));
        }
        // Disarm the alarm as an operator would. The leader raises it again as long as the data differs.
        const { code, stdout } = await runAsync(requireUpstreamEtcd("3.6").etcdctl, [
          "--endpoints",
          altered.endpoint,
          "alarm",
          "disarm",
        ]);
        expect([code, stdout]).toEqual([0, expect.stringContaining(`memberID:${expected} alarm:CORRUPT \n`)]);
        await eventually("the alarm is raised again", async () =>
          expect(await raisedAlarms(leader)).toContain(expected),
        );
      });

      test(`${title}: with the initial corruption check, an upstream member exits and a quorate member copies the leader's database`, async () => {
        cluster = await TestCluster.bootstrap(kinds.map(commandOf));
        const [, member] = cluster.members;
        await withClient(member.endpoint, async (client) => {
          for (let index = 0; index < 10; index++) await put(retrying(client), `k/${index}`, "right");
        });
        await cluster.hashes();
        await member.stop();
        await alter(member);
        const flags = [
          initialCheck,
          `--name=${member.name}`,
          `--initial-cluster=${cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")}`,
        ];
        const { command } = { command: commandOf(kinds[1]) };
        const process = await ServerProcess.launch({
          ...(command === undefined ? {} : { command }),
          dataDir: member.dataDir,
          ports: member.ports,
          args: flags,
        });
        const isQuorate = kinds[1] === "quorate";
        expect(await process.waitUntilReady()).toBe(isQuorate);
        const log = process.lines.join("\n");
        expect(log).toContain("found different hash values from remote peer");
        if (isQuorate) {
          expect(log).toContain("replaced the database with a verified copy");
          await cluster.hashes();
          await process.stop();
        } else {
          expect(log).toMatch(/"level":"fatal".*found data inconsistency with peers/);
          expect(await process.exitWithinTimeout()).toBe(1);
        }
      });
    }
  },
);
