/**
 * quorate and upstream etcd alternately run on one data directory. Each must find the same history (HashKV at several
 * revisions), keys, leases and members.
 *
 * etcd 3.5 rejects a directory with cluster version 3.6 until it is downgraded, whether quorate or upstream 3.6 wrote
 * it (see the last suite). So these tests downgrade the cluster before 3.5 starts, as an operator would.
 */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { DowngradeRequest_DowngradeAction as Action } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { put, withClient } from "../support/client.ts";
import { isSample } from "../support/nightly-files.ts";
import { defaultTimeoutMs, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor, type Release } from "./upstream-etcd.ts";
import { largePuts, manyPuts, mixedLoad } from "./workload.ts";

interface Plan {
  readonly title: string;
  readonly args?: readonly string[];
  load(client: Client, seed: number): Promise<void>;
  /** Default: a graceful stop. */
  readonly end?: "kill";
}

const plans: readonly Plan[] = [
  { title: "no writes", load: () => Promise.resolve() },
  { title: "leases, deletes, transactions and compaction", load: mixedLoad },
  { title: "many raft snapshots", args: ["--snapshot-count=100"], load: (client) => manyPuts(client, 1500) },
  { title: "kill -9", load: mixedLoad, end: "kill" },
  {
    title: "kill -9 amid many raft snapshots",
    args: ["--snapshot-count=100"],
    load: (client) => manyPuts(client, 730),
    end: "kill",
  },
  { title: "a WAL of several segments", load: (client) => largePuts(client, 80) },
  {
    title: "a defragmented database",
    async load(client, seed) {
      await mixedLoad(client, seed);
      await client.call(methods.defragment, {}, { timeoutMs: defaultTimeoutMs });
    },
  },
];

let folder: string;
let running: ServerProcess | undefined;

beforeEach(() => {
  folder = temporaryFolder();
});

afterEach(async () => {
  await running?.kill();
  running = undefined;
  removeFolder(folder);
});

/** Starts `command` on the directory, compares its contents with `before`, and applies more load. */
async function runPhase(command: string, plan: Plan, seed: number, before?: Awaited<ReturnType<typeof readContents>>) {
  running = await ServerProcess.start({ command, dataDir: `${folder}/data`, args: plan.args ?? [] });
  const { endpoint } = running;
  if (before !== undefined) {
    const found = await readContents(endpoint, Object.keys(before.hashes).map(Number));
    expect(found).toEqual(before);
  }
  await withClient(endpoint, (client) => plan.load(client, seed));
  const contents = await readContents(endpoint);
  return { contents, end: () => end(plan) };
}

async function end({ end: stopMode }: Plan): Promise<void> {
  if (stopMode === "kill") await running?.kill();
  else await running?.stop();
  running = undefined;
}

/** Downgrades the directory for `release` if needed, and waits until the server reports the new storage version. */
async function prepareFor(release: Release): Promise<void> {
  if (release !== "3.5" || running === undefined) return;
  const { endpoint } = running;
  const downgrade = (action: Action, version: string): Promise<unknown> =>
    withClient(endpoint, (client) =>
      client.call(methods.downgrade, { action, version }, { timeoutMs: defaultTimeoutMs }),
    );
  // The downgrade of an earlier phase still pins the cluster to 3.5 if etcd 3.5 had no time to complete it.
  await downgrade(Action.CANCEL, "").catch((error: unknown) => {
    expect(String(error)).toContain("no inflight downgrade");
  });
  await waitForVersion(endpoint, "etcdcluster", "3.6.0");
  await downgrade(Action.ENABLE, "3.5.0");
  await waitForVersion(endpoint, "storage", "3.5.0");
}

async function waitForVersion(endpoint: string, part: "etcdcluster" | "storage", version: string): Promise<void> {
  const read = async (): Promise<unknown> =>
    ((await (await fetch(`${endpoint}/version`)).json()) as Record<string, unknown>)[part];
  await expect.poll(read, { timeout: defaultTimeoutMs }).toBe(version);
}

describe.each(releasesOr("3.6"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(
    titleFor(release, "shares a data directory with quorate"),
    () => {
      // The next test also passes this plan's WAL in both directions.
      const fromQuorate = plans.filter(({ title }) => !isSample || title !== "a WAL of several segments");
      test.each(fromQuorate)("quorate → upstream → quorate → upstream: $title", async (plan) => {
        const { etcd } = requireUpstreamEtcd(release);
        const first = await runPhase(program("etcd"), plan, 1);
        await prepareFor(release);
        await first.end();
        const second = await runPhase(etcd, plan, 2, first.contents);
        await second.end();
        const third = await runPhase(program("etcd"), plan, 3, second.contents);
        await prepareFor(release);
        await third.end();
        const last = await runPhase(etcd, plan, 4, third.contents);
        await last.end();
      });

      test.each(plans)("upstream → quorate → upstream: $title", async (plan) => {
        const { etcd } = requireUpstreamEtcd(release);
        const first = await runPhase(etcd, plan, 1);
        await first.end();
        const second = await runPhase(program("etcd"), plan, 2, first.contents);
        await prepareFor(release);
        await second.end();
        const last = await runPhase(etcd, plan, 3, second.contents);
        await last.end();
      });
    },
  );
});

describe.skipIf(upstreamEtcd("3.5") === undefined || upstreamEtcd("3.6") === undefined)(
  "a directory at version 3.6",
  () => {
    test.each(["quorate", "upstream 3.6"])(
      "written by %s is rejected by etcd 3.5 with the same message",
      async (writer) => {
        const command = writer === "quorate" ? program("etcd") : requireUpstreamEtcd("3.6").etcd;
        const dataDir = `${folder}/data`;
        running = await ServerProcess.start({ command, dataDir });
        await withClient(running.endpoint, (client) => put(client, "a", "b"));
        await waitForVersion(running.endpoint, "storage", "3.6.0");
        await running.stop();
        running = await ServerProcess.launch({ command: requireUpstreamEtcd("3.5").etcd, dataDir });
        expect(await running.exit()).toBe(1);
        const fatal = running.lines.find((line) => line.includes('"level":"fatal"')) ?? "{}";
        expect(JSON.parse(fatal)).toMatchObject({
          msg: "invalid downgrade; server version is lower than determined cluster version",
          "current-server-version": expect.stringMatching(/^3\.5\./) as string,
          "determined-cluster-version": "3.6",
        });
      },
    );
  },
);
