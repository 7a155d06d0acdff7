/** A restore does not reuse a revision that an earlier one gave out, and separately restored members never diverge. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { takeBackup } from "../../src/backup/take-backup.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { put, startReadyMember } from "../support/member.ts";
import { Scenario } from "./scenario.ts";

let scenario: Scenario;
let clusterId: string;
let count = 0;
const sources = { "a continuous backup": "", "a snapshot": "" };

beforeAll(async () => {
  scenario = await Scenario.create();
  await scenario.start();
  await scenario.write("a");
  const { member, folder, target } = scenario;
  clusterId = member.clusterId.toString(16);
  sources["a continuous backup"] = target.url;
  mkdirSync((sources["a snapshot"] = join(folder, "snapshots")));
  await takeBackup({
    member,
    tool: { verify: (path, scratch) => drill(member.platform, path, join(scratch, "drill")), encrypt: vi.fn() },
    directory: sources["a snapshot"],
    recipients: [],
    retention: { count: 0, ageMs: 0 },
    signal: new AbortController().signal,
  });
  await scenario.stop();
});
afterAll(() => scenario.close());

const newPath = (): string => join(scenario.folder, `new-${++count}`);

/** Each returns the data directory of a cluster of one. */
const restorers = {
  async restore(from: string): Promise<string> {
    const dataDir = newPath();
    await scenario.succeed("restore", `--from=${from}`, `--data-dir=${dataDir}`);
    return dataDir;
  },
  async recover(from: string): Promise<string> {
    const [to, cluster] = [newPath(), "--initial-cluster=default=http://127.0.0.1:1"];
    await scenario.succeed("recover", `--from=${from}`, `--to=${to}`, `--yes=${clusterId}`, cluster);
    return join(to, "default");
  },
};

interface Restored {
  readonly startRevision: number;
  readonly clusterId: string;
  readonly flags: readonly string[];
}

describe.each(Object.keys(sources) as (keyof typeof sources)[])("from %s", (source) => {
  async function restoreMember(number: 1 | 2, ...flags: string[]): Promise<Restored & { warnings: string[] }> {
    const output = await scenario.succeed(
      "restore",
      `--from=${sources[source]}`,
      `--data-dir=${newPath()}`,
      `--name=m${number}`,
      `--initial-advertise-peer-urls=http://127.0.0.1:${number}`,
      "--initial-cluster=m1=http://127.0.0.1:1,m2=http://127.0.0.1:2",
      "-w=json",
      ...flags,
    );
    const { restored, warnings } = JSON.parse(output) as { restored: Restored; warnings: string[] };
    return { ...restored, warnings };
  }

  test("each restore and recovery starts after the writes of the previous one, which no backup holds", async () => {
    let seen = 0;
    for (const name of ["restore", "restore", "recover", "recover", "restore"] as const) {
      const member = await startReadyMember({ dataDir: await restorers[name](sources[source]) });
      const { currentRevision, compactRevision } = member.store;
      await put(member, "lost", "");
      await member.stop();
      expect(compactRevision, name).toBe(currentRevision);
      expect(currentRevision, name).toBeGreaterThan(seen);
      seen = currentRevision + 1;
    }
  });

  test("members have the same cluster ID only if they start at the same revision", async () => {
    const first = await restoreMember(1);
    expect(await restoreMember(2, ...first.flags)).toEqual(first);
    const unpinned = await restoreMember(2);
    expect(unpinned.startRevision).toBeGreaterThan(first.startRevision);
    expect(unpinned.clusterId).not.toBe(first.clusterId);
    const explicit = await restoreMember(1, "--bump-revision=1000");
    expect(explicit).toMatchObject({ startRevision: 1002, warnings: [] });
    expect(await restoreMember(2, "--bump-revision=1000")).toEqual(explicit);
  });

  test("a clock that is behind the backup is reported, and the revision rises nevertheless", async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2001, 0, 1) });
    const { startRevision, warnings } = await restoreMember(1).finally(() => vi.useRealTimers());
    expect(warnings).toEqual([expect.stringContaining("is earlier than the backup")]);
    expect(startRevision).toBeGreaterThan(1_000_000_000);
  });
});
