/** A new member behind a slow link catches up after one snapshot, although the entries that it needs have left the leader's memory. */
import { expect, onTestFinished, test } from "vitest";
import { onHost } from "../../bench/migration/network.ts";
import { methods } from "../../src/client/methods.ts";
import { type Release, releases, requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { type ClusterMember, eventually } from "../support/cluster.ts";
import { defaultTimeoutMs, program } from "../support/process.ts";
import { farHost } from "./network.ts";
import { Site } from "./site.ts";
import { ThrottledLink } from "./throttled-link.ts";

const memoryLimitBytes = 128 << 20;
const linkBytesPerSecond = 5e6;
/** The snapshot takes longer than the 30 s between two purges, and the writes meanwhile fill more than one WAL segment. */
const databaseBytes = 180e6;
const load = { valueBytes: 100_000, putsPerSecond: 20 };
/** The snapshot takes 40 s, and the entries after it 30 s. */
const catchUpMsMax = 240_000;
const callOptions = { timeoutMs: defaultTimeoutMs };

type Case = readonly [receiver: string, release: Release | undefined, appliesAhead: boolean];

const cases: readonly Case[] = [
  ["quorate", undefined, false],
  ["quorate with apply-ahead", undefined, true],
  ...releases.map((release): Case => [`etcd ${release}`, release, false]),
];

test.each(cases)("%s catches up after one snapshot", async (_, release, appliesAhead) => {
  const command = release && requireUpstreamEtcd(release).etcd;
  const quorateFlags = [`--quorate-memory-limit=${memoryLimitBytes}`, `--quorate-apply-ahead=${appliesAhead}`];
  // A purge then deletes every segment that the leader has released.
  const site = await Site.plan((each) => (each === program("etcd") ? [...quorateFlags, "--max-wals=1"] : []));
  const { cluster } = site;
  const [leader, , third] = cluster.members;
  // The third voter gives the cluster a version that the receiver supports.
  await Promise.all(cluster.members.map((member) => cluster.start(member, member === third ? command : undefined)));
  await cluster.moveLeader(leader);
  const filler = site.startWriter(leader, { valueBytes: 500_000, putsPerSecond: 40 });
  await eventually("the database is filled", () => filler.acknowledgedBytes >= databaseBytes, { limitMs: 180_000 });
  await filler.stop();
  await cluster.moveLeader(leader);

  const link = new ThrottledLink(linkBytesPerSecond);
  onTestFinished(() => link.remove());
  const writer = site.startWriter(leader, load);
  const receiver = await site.allocate(farHost);
  const { member } = await eventually("the learner is added", () =>
    leader.withClient((client) =>
      client.call(methods.memberAdd, { peerURLs: [receiver.peerUrl], isLearner: true }, callOptions),
    ),
  );
  const wrapper = ["ip", ...onHost(farHost)];
  cluster.launch(receiver, { command, wrapper, flags: ["--initial-cluster-state=existing"] });

  const snapshotsBegun = (): number =>
    cluster.members.reduce((sum, each) => sum + count(each, "sending merged snapshot"), 0);
  await eventually("the leader begins a snapshot", () => snapshotsBegun() > 0);
  const [bytesBefore, startedMs] = [writer.acknowledgedBytes, performance.now()];
  const patience = { limitMs: catchUpMsMax, pauseMs: 100 };
  await eventually("the leader has sent the snapshot", () => count(leader, "sent merged snapshot") > 0, patience);
  const [bytesMeanwhile, snapshotMs] = [writer.acknowledgedBytes - bytesBefore, performance.now() - startedMs];
  expect(link.sentBytes, "the bytes through the link").toBeGreaterThan(databaseBytes);
  expect(snapshotMs, "the duration of the snapshot").toBeGreaterThan((1000 * databaseBytes) / linkBytesPerSecond);
  expect(bytesMeanwhile, "the bytes written during the snapshot").toBeGreaterThan(memoryLimitBytes / 4);

  await eventually(
    "the receiver has caught up",
    async () => snapshotsBegun() > 1 || (await hasCaughtUp(receiver, leader)),
    patience,
  );
  console.log(`${bytesMeanwhile} bytes were written during the snapshot, which took ${Math.round(snapshotMs)} ms`);
  expect(snapshotsBegun(), "the snapshots that were begun").toBe(1);
  console.log(`The receiver caught up after ${Math.round(performance.now() - startedMs)} ms`);
  await eventually("the receiver is promoted", () =>
    leader.withClient((client) => client.call(methods.memberPromote, { ID: member?.ID ?? 0n }, callOptions)),
  );

  await site.expectEqualHashes();
  writer.expectBoundedWaits("the puts at the leader");
  expect([snapshotsBegun(), count(receiver, "applied snapshot")], "the snapshots begun and installed").toEqual([1, 1]);
});

function count(member: ClusterMember, message: string): number {
  return member.lines.filter((line) => line.includes(`"msg":"${message}"`)).length;
}

/** Whether it lags by less than half a second of the load. */
async function hasCaughtUp(receiver: ClusterMember, leader: ClusterMember): Promise<boolean> {
  const { revision } = await receiver.status();
  return (await leader.status()).revision - revision < load.putsPerSecond / 2;
}
