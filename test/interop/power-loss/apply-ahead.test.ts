/**
 * Power failures of one member or of three, while a member with `--quorate-apply-ahead` has acknowledged writes that its
 * stalled WAL lacks. Its database must not be ahead of its WAL, and quorate and upstream etcd must each serve every
 * acknowledged write from the remains.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { checkDrive } from "../../../sim/run/storage-checks.ts";
import { methods } from "../../../src/client/methods.ts";
import type { VirtualDrive } from "../../../src/platform/virtual/drive.ts";
import { SeededRandom } from "../../../src/platform/virtual/random.ts";
import { bytes, put } from "../../support/client.ts";
import { ClusterMember, TestCluster } from "../../support/cluster.ts";
import { DiskStall } from "../../support/disk-stall.ts";
import { defaultTimeoutMs, program, removeFolder, temporaryFolder } from "../../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { dropUnsynced, replay, writeImage } from "./crash-image.ts";
import { Recorder } from "./trace.ts";
import { valueOf } from "./workload.ts";

const canRun =
  process.platform === "linux" && upstreamEtcd("3.6") !== undefined && spawnSync("cc", ["--version"]).status === 0;
const firstSeed = Number(process.env["QUORATE_SEED"] ?? 0);
const callOptions = { timeoutMs: defaultTimeoutMs };
const flag = "--quorate-apply-ahead";

/** The machines' files are below `root`, with the data directory where the simulator has it. */
interface Machine {
  readonly member: ClusterMember;
  readonly root: string;
  readonly recorder: Recorder;
}

async function planMachines(): Promise<{ cluster: TestCluster; machines: Machine[] }> {
  const folder = realpathSync(temporaryFolder());
  const cluster = await TestCluster.plan(3, { folder, flags: ["--snapshot-count=40"] });
  onTestFinished(() => cluster.close());
  const machines = cluster.members.map(({ name, ports }, position) => {
    const root = join(folder, name, "root");
    mkdirSync(root, { recursive: true });
    const member = (cluster.members[position] = new ClusterMember(name, ports, join(root, "etcd")));
    return { member, root, recorder: new Recorder(join(folder, name), root) };
  });
  return { cluster, machines };
}

async function write(member: ClusterMember, count: number, acknowledged: Map<string, number>): Promise<void> {
  await member.withClient(async (client) => {
    for (let done = 0; done < count; done++) {
      const key = `key-${acknowledged.size}`;
      acknowledged.set(key, await put(client, key, valueOf(key)));
    }
  });
}

async function expectKeys(member: ClusterMember, acknowledged: Map<string, number>): Promise<void> {
  const range = { key: bytes("key-"), rangeEnd: bytes("key.") };
  const { kvs } = await member.withClient((client) => client.call(methods.range, range, callOptions));
  expect(new Map(kvs.map(({ key, modRevision }) => [Buffer.from(key).toString(), Number(modRevision)]))).toEqual(
    acknowledged,
  );
}

function restoreImage({ root }: Machine, drive: VirtualDrive): void {
  removeFolder(root);
  writeImage(drive.root, root);
}

const cases = [1, 3].map((failing, position) => {
  const seed = firstSeed + position;
  return { seed, failing, role: seed % 2 === 0 ? "follower" : "leader" };
});

describe.runIf(canRun)(titleFor("3.6", "power loss during a stall"), () => {
  test.each(cases)("of a $role, on $failing of three machines (seed $seed)", async ({ seed, role, failing }) => {
    const random = new SeededRandom(seed);
    const { cluster, machines } = await planMachines();
    const [stalled, peer] = machines;
    const stall = new DiskStall(cluster.folder);
    const starting = machines.map(({ member, recorder }) => {
      const env = {
        ...stall.env,
        ...recorder.env,
        LD_PRELOAD: `${stall.env.LD_PRELOAD} ${recorder.env["LD_PRELOAD"]}`,
      };
      const flags = member === stalled.member || random.below(2) === 0 ? [flag] : [];
      return cluster.launch(member, { env, flags }).ready();
    });
    await Promise.all(starting);
    const acknowledged = new Map<string, number>();
    await cluster.moveLeader((role === "leader" ? stalled : peer).member);
    await write(peer.member, 20 + random.below(40), acknowledged);
    await expectKeys(stalled.member, acknowledged);

    // The database's volume keeps working, so only the member can keep its commits and Raft snapshots from it.
    stall.begin("syncs", join(stalled.member.dataDir, "member", "wal"));
    await write(stalled.member, 50, acknowledged);
    const compaction = { revision: BigInt(Math.max(...acknowledged.values())) };
    await stalled.member.withClient((client) => client.call(methods.compact, compaction, callOptions));
    await write(stalled.member, 50 + random.below(50), acknowledged);

    const failed = machines.slice(0, failing);
    await Promise.all(failed.map(({ member }) => member.kill()));
    stall.end();
    const drives = failed.map(({ recorder }) => replay(recorder.read(), random.uint32()));
    if (random.below(2) === 0) for (const drive of drives) dropUnsynced(drive.root);
    for (const drive of drives) drive.crash();
    expect(drives.flatMap(checkDrive)).toEqual([]);

    // A lone image starts only once, because it lacks the entries that the member acknowledges then.
    const commands = [requireUpstreamEtcd("3.6").etcd, program("etcd")];
    for (const command of failing === 1 ? [commands[random.below(2)]] : commands) {
      for (const [position, machine] of failed.entries()) restoreImage(machine, drives[position]);
      await Promise.all(failed.map(({ member }) => cluster.start(member, command)));
      for (const { member } of machines) await expectKeys(member, acknowledged);
      expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
      await cluster.killAll();
    }
  });
});
