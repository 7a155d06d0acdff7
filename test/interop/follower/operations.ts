/** What operators do to a followed member, its follower and the store. Each operation has writes in its middle. */
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { Compare, RequestOp } from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, put } from "../../support/client.ts";
import { initialClusterOf } from "../../support/cluster-member.ts";
import { eventually } from "../../support/eventually.ts";
import { removeFolder, runAsync, type RunResult } from "../../support/process.ts";
import type { UpstreamEtcd } from "../upstream-etcd.ts";
import { manyPuts, retrying } from "../workload.ts";
import { callOptions, type FollowedCluster } from "./followed-cluster.ts";
import { type FollowerProcess, patiently } from "./follower-process.ts";

/** With these, a member releases its WAL and its Raft log as early as it can. */
export const memberFlags = ["--snapshot-count=200", "--max-wals=1"];

export interface Scene {
  readonly site: FollowedCluster;
  /** Follows the first of three members. */
  readonly follower: FollowerProcess;
  readonly upstream: UpstreamEtcd;
  /** The program of the next minor version; undefined for quorate. */
  readonly successor: string | undefined;
  /** Writes through another member, and records some of the states. */
  readonly write: () => Promise<void>;
}

interface Operation {
  /** The writes in its middle cannot reach the repository. */
  readonly losesWrites?: boolean;
  /** Other members may have sent a snapshot. */
  readonly mayLoseWrites?: boolean;
  run(scene: Scene): Promise<void>;
}

export const operations = {
  "follower restart": {
    async run({ follower, write }) {
      expect(await follower.end("SIGTERM")).toBe(0);
      await write();
      follower.start();
    },
  },
  "follower crash": {
    async run({ follower, write }) {
      await write();
      await follower.end("SIGKILL");
      await write();
      follower.start();
    },
  },
  "lost work directory": {
    losesWrites: true,
    async run({ follower, write }) {
      await follower.end("SIGKILL");
      removeFolder(follower.workDir);
      await write();
      follower.start();
    },
  },
  "member crash": {
    async run({ site, follower: { member }, write }) {
      await member.kill();
      await write();
      await site.cluster.start(member, site.etcd);
    },
  },
  defragmentation: {
    async run({ follower: { member }, write }) {
      await Promise.all([write(), member.withClient((client) => client.call(methods.defragment, {}, callOptions))]);
    },
  },
  "store outage": {
    async run({ site: { repository }, follower, write }) {
      const failures = (): Promise<number | undefined> => follower.metric("failures_total", { operation: "changes" });
      const before = await failures();
      renameSync(repository, `${repository}.away`);
      writeFileSync(repository, "");
      await write();
      await eventually("an upload has failed", async () => (await failures()) !== before, { pauseMs: 100 });
      rmSync(repository);
      renameSync(`${repository}.away`, repository);
    },
  },
  "purged WAL": {
    losesWrites: true,
    async run({ site, follower, write }) {
      const { member } = follower;
      follower.process?.signal("SIGSTOP");
      await write();
      // Failed transactions fill two WAL segments, but not the database.
      const compare = [{ ...Compare.decode(new Uint8Array(0)), key: bytes("missing"), version: 1n }];
      const requestPut = { key: bytes("large"), value: new Uint8Array(1 << 20), lease: 0n };
      const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
      const success = [{ ...RequestOp.decode(new Uint8Array(0)), requestPut: { ...requestPut, ...flags } }];
      await member.withClient(async (client) => {
        for (let count = 0; count < 130; count++) await retrying(client).call(methods.txn, { compare, success });
        await manyPuts(retrying(client), 500);
      });
      // A member purges at its start, and then only twice a minute.
      const purges = (): number => member.lines.filter((line) => /purged.*\.wal/.test(line)).length;
      await member.stop();
      await site.cluster.start(member, site.etcd);
      await eventually("the WAL is purged", () => purges() > 0);
      follower.process?.signal("SIGCONT");
    },
  },
  "received snapshot": {
    losesWrites: true,
    async run({ site, follower: { member }, write }) {
      await member.stop();
      await write();
      // A leader keeps 5,000 entries for slow followers.
      await site.cluster.running().withClient((client) => manyPuts(retrying(client), 5_500, 250));
      // A member that starts more than 5,000 entries behind logs a warning in a tight loop.
      site.cluster.launch(member, { command: site.etcd, flags: ["--log-level=error"] });
      await eventually("the member serves", () => member.status(), patiently);
      await member.stop();
      await site.cluster.start(member, site.etcd);
    },
  },
  upgrade: {
    async run({ site, successor, write }) {
      site.etcd = successor;
      for (const member of site.cluster.members) {
        await member.stop();
        await site.cluster.start(member, site.etcd);
        await write();
      }
    },
  },
  "replaced member": {
    mayLoseWrites: true,
    async run({ site, follower: { member }, write }) {
      const { memberId } = await member.status();
      await member.kill();
      await site.cluster.running().withClient(async (client) => {
        const slowly = { pauseMs: 500 };
        await eventually(
          "it is removed",
          () => client.call(methods.memberRemove, { ID: memberId }, callOptions),
          slowly,
        );
        removeFolder(member.dataDir);
        await write();
        const added = { peerURLs: [member.peerUrl], isLearner: true };
        const learner = await eventually(
          "it is added",
          () => client.call(methods.memberAdd, added, callOptions),
          slowly,
        );
        await site.cluster.start(member, site.etcd, ["--initial-cluster-state=existing"]);
        const promoted = { ID: learner.member?.ID ?? 0n };
        await eventually("it is promoted", () => client.call(methods.memberPromote, promoted, callOptions), slowly);
      });
    },
  },
  /** etcdutl gives the cluster and its members the IDs that they had, and leaves no record of the origin. */
  "restore in place by etcdutl": {
    async run(scene) {
      const { site, follower, upstream } = scene;
      const snapshot = join(site.cluster.folder, "snapshot.db");
      await scene.write();
      const save = [`--endpoints=${follower.member.endpoint}`, "snapshot", "save", snapshot];
      expect(await runAsync(upstream.etcdctl, save)).toMatchObject({ code: 0 });
      await restoreInPlace(scene, (flags) => runAsync(upstream.etcdutl, ["snapshot", "restore", snapshot, ...flags]));
      const isReported = async (): Promise<boolean> =>
        (await follower.health()).reason.endsWith("problem: other-cluster");
      await eventually("the follower has a base of the restored cluster", isReported, patiently);
      const timeline = readdirSync(join(site.repository, "timelines")).sort().at(-1);
      expect(await site.run("backup", "adopt", `--dir=${site.repository}`, `--timeline=${timeline}`)).toMatchObject({
        code: 0,
      });
    },
  },
  "restore in place from the repository": {
    async run(scene) {
      const { site, follower } = scene;
      await scene.write();
      const { revision } = await site.cluster.running(follower.member).status();
      let target = [`--to-revision=${revision}`];
      await restoreInPlace(scene, async (flags) => {
        const result = await site.run("restore", `--from=${site.repository}`, ...target, ...flags);
        target = /to the same point with: (.*)/.exec(result.stdout)?.[1].split(" ") ?? target;
        return result;
      });
    },
  },
} as const satisfies Record<string, Operation>;

/** Replaces the data of all members while the follower runs, and loses one write. */
async function restoreInPlace(
  { site, follower }: Scene,
  restore: (flags: readonly string[]) => Promise<RunResult>,
): Promise<void> {
  const { members } = site.cluster;
  await follower.member.withClient((client) => put(client, "lost by the restore", ""));
  await follower.caughtUp();
  await site.cluster.killAll();
  for (const { name, dataDir, peerUrl } of members) {
    removeFolder(dataDir);
    const identity = [
      `--name=${name}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${initialClusterOf(members)}`,
    ];
    expect(await restore([`--data-dir=${dataDir}`, ...identity])).toMatchObject({ code: 0 });
  }
  await Promise.all(members.map((member) => site.cluster.start(member, site.etcd)));
  // Later revisions exist in only one timeline.
  await follower.member.withClient((client) => put(retrying(client), "after the restore", ""));
}

export type OperationName = keyof typeof operations;

export function operationOf(name: OperationName): Operation {
  return operations[name];
}
