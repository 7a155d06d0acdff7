/** The corruption checks report nothing while the data is equal, and detect a member whose database was modified offline. */
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { decodeKeyValue, encodeKeyValue } from "../../src/wire/hot/key-value.ts";
import { PasteShell } from "../diagnosis/paste.ts";
import { doctor, expectFindings } from "../diagnosis/support.ts";
import { bytes, get, put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { program, ServerProcess } from "../support/process.ts";

let cluster: TestCluster;
afterEach(async () => {
  await cluster.close();
});

const threeMembers = [undefined, undefined, undefined];

/** Overwrites the newest value in the database. */
async function corrupt(member: ClusterMember): Promise<void> {
  const { disk, clock, log } = createNodePlatform({ log: createStderrLogger("fatal") });
  const backend = await Backend.open(disk, clock, log, join(member.dataDir, "member", "snap", "db"));
  const { main, sub } = backend.lastRow() ?? { main: 0, sub: 0 };
  const row = backend.getRow(main, sub, false);
  if (row === undefined) throw new Error("there is no row to change");
  backend.putRow(main, sub, false, encodeKeyValue({ ...decodeKeyValue(row), value: bytes("changed") }));
  await backend.close();
}

/** Waits until the leader has completed three more periodic checks and three more compact hash checks. */
async function waitForMoreChecks(leader: ClusterMember): Promise<void> {
  const rounds = (): number[] =>
    ["finished peer corruption check", "finished compaction hash check"].map(
      (message) => leader.lines.filter((line) => line.includes(message)).length,
    );
  const before = rounds();
  await eventually("the leader has checked again", async () => {
    if (rounds().some((count, kind) => count < before[kind] + 3)) throw new Error("not yet");
  });
}

async function alarms(member: ClusterMember): Promise<{ memberID: bigint; alarm: number }[]> {
  const { alarms: found } = await withClient(member.endpoint, (client) => client.call(methods.alarm, {}));
  return found;
}

test("a member with different data fails the initial corruption check and does not start", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, ["--experimental-initial-corrupt-check=true"]);
  const leader = await cluster.leader();
  const changed = cluster.running(leader);
  await withClient(leader.endpoint, (client) => put(client, "k", "v"));
  await changed.stop();
  await cluster.start(changed);
  expect(await changed.process?.waitForLine("initial corruption checking passed")).toBe(true);
  await changed.stop();
  await corrupt(changed);
  // Without the second peer there is no majority to repair from.
  await cluster.members.find((member) => member !== leader && member !== changed)?.stop();
  const rejected = await ServerProcess.launch({
    command: program("etcd"),
    dataDir: changed.dataDir,
    ports: changed.ports,
    args: [`--name=${changed.name}`, "--feature-gates=InitialCorruptCheck=true"],
  });
  expect(await rejected.exit()).toBe(1);
  expect(rejected.lines.some((line) => line.includes("found data inconsistency with peers"))).toBe(true);
});

test("the leader raises the alarm only once a member has different data, and for that member", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, [
    "--corrupt-check-time=300ms",
    "--feature-gates=CompactHashCheck=true",
    "--compact-hash-check-time=300ms",
  ]);
  const leader = await cluster.leader();
  const changed = cluster.running(leader);
  await withClient(leader.endpoint, async (client) => {
    for (let number = 0; number < 50; number++) await put(client, "k", `${number}`);
    await client.call(methods.compact, { revision: 30n, physical: true });
    await put(client, "other", "x");
  });
  await waitForMoreChecks(leader);
  // After a compaction at the newest revision, running members and a restarted member compute different hashes for it.
  const { revision } = await leader.status();
  await withClient(leader.endpoint, (client) =>
    client.call(methods.compact, { revision: BigInt(revision), physical: true }),
  );
  await changed.stop();
  await cluster.start(changed);
  await waitForMoreChecks(leader);
  expect(await alarms(leader)).toEqual([]);
  await changed.stop();
  await withClient(leader.endpoint, (client) => put(client, "while", "away"));
  await corrupt(changed);
  await cluster.start(changed);
  const { memberId } = await changed.status();
  await eventually("the alarm is raised", async () => {
    for (const member of cluster.members) {
      expect(await alarms(member)).toEqual([{ memberID: memberId, alarm: 2 }]);
    }
  });
  await expect(withClient(leader.endpoint, (client) => put(client, "k", "v"))).rejects.toThrow("corrupt cluster");
});

test("with --quorate-repair a running member with different data downloads its peers' data without exiting", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, ["--corrupt-check-time=300ms", "--quorate-repair"]);
  const leader = await cluster.leader();
  const changed = cluster.running(leader);
  await withClient(leader.endpoint, (client) => put(client, "k", "v"));
  // The linearizable read ensures that the member has applied the put.
  await withClient(changed.endpoint, (client) => get(client, "k"));
  await changed.stop();
  await corrupt(changed);
  await cluster.start(changed);
  const { process } = changed;
  expect(await process?.waitForLine("restarting to download their data")).toBe(true);
  await eventually("the alarm is cleared", async () => expect(await alarms(leader)).toEqual([]));
  await withClient(leader.endpoint, (client) => put(client, "after", "it"));
  const { revision } = await leader.status();
  await eventually("the hashes are equal", async () => {
    expect(await changed.hashKv(revision)).toEqual(await leader.hashKv(revision));
  });
  expect(await withClient(changed.endpoint, (client) => get(client, "k"))).toBe("v");
  process?.signal("SIGTERM");
  expect(await process?.exitWithinTimeout()).toBe(0);
});

test("doctor reports no inconsistency during writes and compactions, and then reports the member with different data", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const [first, , changed] = cluster.members;
  const load = { isRunning: true };
  const writing = withClient(first.endpoint, async (client) => {
    for (let count = 1; load.isRunning; count++) {
      const { header } = await client.call(methods.put, { key: bytes(`k${count % 7}`), value: bytes("v") });
      if (count % 50 === 0) await client.call(methods.compact, { revision: header?.revision ?? 0n });
    }
    await put(client, "k", "v");
  });
  const { findings } = await doctor(first.endpoint).finally(() => (load.isRunning = false));
  await writing;
  expect(findings.map(({ check }) => check)).not.toContain("inconsistent-data");
  await cluster.hashes();
  await changed.stop();
  await corrupt(changed);
  await cluster.start(changed);
  const evidence = ["m1", "m2", "m3"].map((name): unknown => expect.stringContaining(`${name}: HashKV`));
  const found = await expectFindings("inconsistent-data", [{ severity: "critical", evidence }], first.endpoint);
  const before = await cluster.hashes();
  const { output } = await new PasteShell(cluster.folder).paste(found, "inconsistent-data");
  expect(output.match(/Snapshot saved/g)).toHaveLength(3);
  expect(await cluster.hashes()).toEqual(before);
});

test("after a tie, the corrupt leader repairs itself once the third member returns, and writes resume", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, ["--quorate-repair"]);
  const [changed, intact, absent] = cluster.members;
  await withClient(absent.endpoint, (client) => put(client, "k", "v"));
  await cluster.hashes();
  await absent.kill();
  await changed.stop();
  await corrupt(changed);
  await cluster.start(changed, undefined, ["--corrupt-check-time=1s"]);
  await cluster.moveLeader(changed);
  await eventually("the tie is found", () =>
    changed.lines.some((line) => line.includes("the data of the members differs")),
  );
  expect((await alarms(intact)).map(({ memberID }) => memberID)).toEqual([0n]);
  await cluster.start(absent);
  await eventually("writes resume", () => withClient(intact.endpoint, (client) => put(client, "other", "v")));
  expect(await withClient(changed.endpoint, (client) => get(client, "k"))).toBe("v");
});
