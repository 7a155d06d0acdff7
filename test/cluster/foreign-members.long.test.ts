/** A member that does not belong to the cluster at its configured URLs is rejected, and the cluster is unchanged. */
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { get, put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, ServerProcess } from "../support/process.ts";

let cluster: TestCluster;
const foreignMembers: ServerProcess[] = [];

beforeEach(async () => {
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined], ["--initial-cluster-token=right"]);
  await withClient(cluster.members[0].endpoint, (client) => put(client, "k", "v"));
});

afterEach(async () => {
  for (const foreignMember of foreignMembers.splice(0)) await foreignMember.kill();
  await cluster.close();
});

interface ForeignMember {
  readonly name: string;
  readonly ports: { readonly client: number; readonly peer: number };
  readonly dataDir?: string;
  readonly initialCluster: string;
  readonly args?: readonly string[];
}

async function start({ name, ports, dataDir, initialCluster, args = [] }: ForeignMember): Promise<ServerProcess> {
  const process = await ServerProcess.launch({
    dataDir: dataDir ?? join(cluster.folder, `stranger-${name}`),
    ports,
    bootstrapFlags: [`--initial-cluster=${initialCluster}`],
    args: [`--name=${name}`, "--initial-cluster-token=right", ...args],
  });
  foreignMembers.push(process);
  return process;
}

const listOf = (members: readonly ClusterMember[]): string =>
  members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");

async function newPorts(): Promise<ForeignMember["ports"]> {
  const [client, peer] = await freePorts(2);
  return { client, peer };
}

async function expectUnchanged(size = 3): Promise<void> {
  const via = cluster.running();
  await eventually("the cluster serves", async () => {
    const { members } = await withClient(via.endpoint, (client) => client.call(methods.memberList, {}));
    expect(members).toHaveLength(size);
    expect(await withClient(via.endpoint, (client) => get(client, "k"))).toBe("v");
  });
}

/** Checks that the member exits with status 1 and logs `text` as the fatal error. */
async function expectRejected(process: ServerProcess, text: string): Promise<void> {
  expect(await process.exit()).toBe(1);
  expect(process.lines.filter((line) => line.includes('"level":"fatal"')).join("\n")).toContain(text);
}

test("a member cannot join without a matching MemberAdd", async () => {
  const ports = await newPorts();
  const url = `http://127.0.0.1:${ports.peer}`;
  const existing = ["--initial-cluster-state=existing"];
  const notAdded = { name: "m4", ports, initialCluster: `${listOf(cluster.members)},m4=${url}`, args: existing };
  await expectRejected(await start(notAdded), "member count is unequal");

  await eventually("m4 may be added", () =>
    withClient(cluster.running().endpoint, (client) =>
      client.call(methods.memberAdd, { peerURLs: ["http://127.0.0.1:1"], isLearner: true }),
    ),
  );
  const process = await start(notAdded);
  await expectRejected(process, "PeerURLs: no match found for existing member");
  expect(process.lines.join("\n")).toContain(`resolved urls: \\"http://127.0.0.1:1\\" != `);
  await expectUnchanged(4);
});

test("a member cannot join when no peer responds", async () => {
  const ports = await newPorts();
  const process = await start({
    name: "m4",
    ports,
    initialCluster: `m1=http://127.0.0.1:1,m4=http://127.0.0.1:${ports.peer}`,
    args: ["--initial-cluster-state=existing"],
  });
  await expectRejected(process, "could not retrieve cluster information from the given URLs");
});

test("a peer URL that is in use can be neither added nor listened on", async () => {
  const [first, second] = cluster.members;
  await eventually("the members are connected, and the duplicate URL is rejected", () =>
    expect(
      withClient(first.endpoint, (client) => client.call(methods.memberAdd, { peerURLs: [second.peerUrl] })),
    ).rejects.toThrow("etcdserver: Peer URLs already exists"),
  );
  const { client } = await newPorts();
  const process = await start({
    name: second.name,
    ports: { client, peer: second.ports.peer },
    initialCluster: listOf(cluster.members),
  });
  await expectRejected(process, `listen tcp 127.0.0.1:${second.ports.peer}: bind: address already in use`);
  await expectUnchanged();
});

test("a member that lost its data cannot bootstrap again", async () => {
  const [, , third] = cluster.members;
  await third.kill();
  const { memberId } = await idOf(third);
  const process = await start({ name: third.name, ports: third.ports, initialCluster: listOf(cluster.members) });
  await expectRejected(process, `member ${memberId.toString(16)} has already been bootstrapped`);
  await expectUnchanged();
});

test("a member that was removed while it was down exits when restarted on its data", async () => {
  const [first, , third] = cluster.members;
  const { memberId } = await idOf(third);
  await third.kill();
  await eventually("the member may be removed", () =>
    withClient(first.endpoint, (client) => client.call(methods.memberRemove, { ID: memberId })),
  );
  const list = listOf(cluster.members);
  const { name, ports, dataDir } = third;
  for (let attempt = 0; attempt < 2; attempt++) {
    const process = await start({ name, ports, dataDir, initialCluster: list });
    const code = await process.exit();
    const text = process.lines.join("\n");
    expect(code, text).toBe(1);
    expect(text).toContain("the member has been permanently removed from the cluster");
    expect(text.split("data-dir used by this member must be removed")).toHaveLength(2);
  }
  await expectUnchanged(2);
});

test("a member with another cluster token is ignored, and the mismatch is not logged repeatedly", async () => {
  const [first, second, third] = cluster.members;
  await third.kill();
  const process = await start({
    name: third.name,
    ports: third.ports,
    initialCluster: listOf(cluster.members),
    args: ["--initial-cluster-token=wrong"],
  });
  const mismatch = /cluster ID mismatch/;
  const mismatchLines = (server: ServerProcess | undefined): string[] =>
    server?.lines.filter((line) => mismatch.test(line)) ?? [];
  for (const each of [process, first.process, second.process]) {
    await eventually("the mismatch is logged", async () => expect(mismatchLines(each)).not.toEqual([]));
  }
  await expectUnchanged();
  // Each linearizable read makes the leader contact every member, including this one, and could log the mismatch again.
  await withClient((await cluster.leader()).endpoint, async (client) => {
    for (let count = 0; count < 100; count++) expect(await get(client, "k")).toBe("v");
  });
  for (const each of [process, first.process, second.process]) {
    // One line is allowed per channel: streams and pipeline, inbound and outbound.
    expect(mismatchLines(each).length, mismatchLines(each).join("\n")).toBeLessThan(12);
  }
  expect(process.lines.some((line) => line.includes("ready to serve"))).toBe(false);
});

async function idOf({ name }: ClusterMember): Promise<{ memberId: bigint }> {
  const { members } = await withClient(cluster.members[0].endpoint, (client) => client.call(methods.memberList, {}));
  return { memberId: members.find((member) => member.name === name)?.ID ?? 0n };
}
