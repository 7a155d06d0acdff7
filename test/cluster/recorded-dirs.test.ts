/**
 * Recorded data directories of etcd 3.5.30 clusters (test/fixtures/cluster-dirs); in one cluster a member lags far
 * behind. quorate starts on all three directories and must report what etcd reported. The peer URLs are stored in the
 * data, so the members must use the recorded ports, and wait if one is in use.
 */
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { ClusterMember, eventually } from "../support/cluster.ts";
import { fullOr } from "../support/counts.ts";
import { fixtureText, removeDirectory, temporaryDirectory, unpackFixture } from "../support/fixture.ts";
import { freePorts, defaultTimeoutMs, program, ServerProcess } from "../support/process.ts";

interface RecordedState {
  readonly cluster_id: string;
  readonly member_id: string;
  readonly revision: number;
  readonly hashkv: readonly { readonly revision: number; readonly hash?: number; readonly compact_revision?: string }[];
}

interface Expected {
  readonly start_flags: Readonly<Record<string, readonly string[]>>;
  readonly expect: { readonly shows: Readonly<Record<string, RecordedState>> };
}

const callOptions = { timeoutMs: defaultTimeoutMs };
const members: ClusterMember[] = [];
const folders: string[] = [];
afterEach(async () => {
  await Promise.all(members.splice(0).map((member) => member.kill()));
  for (const folder of folders.splice(0)) removeDirectory(folder);
});

async function start(
  work: string,
  name: string,
  flags: readonly string[],
  more: readonly string[] = [],
): Promise<ClusterMember> {
  const value = (flag: string): string | undefined => {
    const at = flags.indexOf(`--${flag}`);
    return at < 0 ? undefined : flags[at + 1];
  };
  const peerUrl = value("listen-peer-urls") ?? "";
  const [client] = await freePorts(1);
  const member = new ClusterMember(name, { client, peer: Number(new URL(peerUrl).port) }, join(work, name));
  members.push(member);
  const catchUp = value("experimental-snapshot-catchup-entries");
  const options = {
    command: program("etcd"),
    dataDir: member.dataDir,
    ports: member.ports,
    args: [
      `--name=${name}`,
      `--initial-cluster=${value("initial-cluster")}`,
      `--snapshot-count=${value("snapshot-count") ?? 10_000}`,
      ...(catchUp === undefined ? [] : [`--snapshot-catchup-entries=${catchUp}`]),
      ...more,
    ],
  };
  await eventually(`${name} can bind its ports`, async () => {
    member.process = await ServerProcess.launch(options);
    await Promise.race([member.process.waitForLine("starting an etcd server"), member.process.exit()]);
    if (member.process.lines.some((line) => line.includes("address already in use"))) throw new Error("not yet");
  });
  return member;
}

test.each(fullOr(["cluster3", "cluster3-lagging"], ["cluster3-lagging"]))(
  "quorate starts on the directories of an etcd 3.5 cluster: %s",
  async (name) => {
    const expected = JSON.parse(fixtureText(`cluster-dirs/${name}/expected.json`)) as Expected;
    const work = temporaryDirectory();
    folders.push(work);
    for (const [id, flags] of Object.entries(expected.start_flags)) {
      unpackFixture(`cluster-dirs/${name}/${id}.tar.gz`, work);
      await start(work, id, flags);
    }
    for (const member of members) expect(await member.process?.waitUntilReady()).toBe(true);
    for (const member of members) {
      const recorded = expected.expect.shows[member.name];
      const { header } = await withClient(member.endpoint, (client) =>
        client.call(methods.range, { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), countOnly: true }, callOptions),
      );
      expect({
        cluster_id: String(header?.clusterId),
        member_id: String(header?.memberId),
        revision: Number(header?.revision),
      }).toEqual({ cluster_id: recorded.cluster_id, member_id: recorded.member_id, revision: recorded.revision });
      for (const { revision, hash, compact_revision: compactRevision } of recorded.hashkv) {
        if (hash === undefined) continue;
        const actual = await member.hashKv(revision);
        expect([revision, actual.hash, String(actual.compactRevision)]).toEqual([revision, hash, compactRevision]);
      }
    }
  },
);

test("one of three members becomes a single-member cluster with --force-new-cluster", async () => {
  const expected = JSON.parse(fixtureText("cluster-dirs/cluster3/expected.json")) as Expected;
  const work = temporaryDirectory();
  folders.push(work);
  unpackFixture("cluster-dirs/cluster3/m2.tar.gz", work);
  const member = await start(work, "m2", expected.start_flags["m2"], ["--force-new-cluster"]);
  expect(await member.process?.waitUntilReady()).toBe(true);
  const recorded = expected.expect.shows["m2"];
  const { members: listed } = await withClient(member.endpoint, (client) =>
    client.call(methods.memberList, { linearizable: true }, callOptions),
  );
  expect(listed.map(({ ID }) => String(ID))).toEqual([recorded.member_id]);
  expect((await member.hashKv(recorded.revision)).hash).toBe(recorded.hashkv[0].hash);
  // It then restarts as an ordinary member.
  await member.stop();
  await start(work, "m2", expected.start_flags["m2"]);
  expect(await members.at(-1)?.process?.waitUntilReady()).toBe(true);
});
