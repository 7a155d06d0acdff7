/** The reader of history against a model. */
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { createNodePlatform } from "../../src/platform/node/index.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { type History, prefixRange } from "../../src/tools/history/history.ts";
import { isGap, Past } from "../../src/tools/history/past.ts";
import { RepositoryArchive } from "../../src/tools/history/repository-archive.ts";
import { bytes } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { type Member, moment, startContinuous } from "../support/past-member.ts";

const range = prefixRange(bytes("/c/"));
const entryOf = ({ key, value }: { key: Uint8Array; value: Uint8Array }): [string, string] => [
  Buffer.from(key).toString(),
  Buffer.from(value).toString(),
];

async function stateOf(history: History, revision: bigint): Promise<Record<string, string>> {
  return Object.fromEntries(await Array.fromAsync(history.read(range, revision), entryOf));
}

async function compactIntoBase({ play, metric }: Member, write: () => Promise<unknown>): Promise<void> {
  await play("compact");
  // The second base began after the compaction.
  for (let bases = 0; bases < 2; bases++) {
    const last = await metric("quorate_backup_base_last_success_timestamp_seconds");
    const isNewer = async (): Promise<boolean> => {
      await write();
      return (await metric("quorate_backup_base_last_success_timestamp_seconds")) > last;
    };
    await eventually("there is a new base", isNewer, { pauseMs: 150 });
  }
}

test("any range of revisions is read as the model has it, and what is lost is a gap", async () => {
  const member = await startContinuous("--quorate-backup-base-interval=1s");
  const { client, folder, repository, play, backedUp, quorate } = member;
  const steps = await fc.sample(fc.tuple(fc.constantFrom("a", "b", "c"), fc.boolean()), { seed: 124, numRuns: 1000 });
  /** By revision: the keys, and times just before and after the write. */
  const model = [0, 1].map(() => ({ state: {} as Record<string, string>, fromMs: 0, toMs: 0 }));
  const write = async (): Promise<void> => {
    const [name, isDeletion] = steps[model.length];
    const { [`/c/${name}`]: old, ...others } = model[model.length - 1].state;
    const value = isDeletion && old !== undefined ? undefined : String(model.length);
    const fromMs = Date.now();
    await play(value === undefined ? `-${name}` : `${name}=${value}`);
    model.push({ state: { ...others, ...(value && { [`/c/${name}`]: value }) }, fromMs, toMs: await moment() });
  };
  await play("early=1 -early");
  model.push({ state: { "/c/early": "1" }, fromMs: 0, toMs: Infinity }, { state: {}, fromMs: 0, toMs: Infinity });
  for (let count = 0; count < 3; count++) await write().then(backedUp);
  await compactIntoBase(member, write);
  await compactIntoBase(member, write);
  await backedUp();
  const copy = join(folder, "copy");
  cpSync(repository, copy, { recursive: true, filter: (path) => !/\/\.(saving|verifying)/.test(path) });
  const copied = model.length - 1;
  for (let count = 0; count < 4; count++) await write();

  const platform = createNodePlatform({ log: mute });
  const open = async (hasCluster: boolean, searchedBytesMax?: number): Promise<Past> => {
    const cluster = hasCluster ? await ClusterHistory.open(client, range.key, 60_000) : undefined;
    const store = new DirectoryStore(platform, copy);
    const options = { platform, cluster, range, searchedBytesMax, path: join(folder, "db"), report: () => undefined };
    const archive = new RepositoryArchive({ ...options, repository: { store, identities: [] } });
    onTestFinished(() => archive.close());
    return new Past({ cluster, archive, space: archive.space, nowMs: Date.now() });
  };
  /** @returns the gaps. */
  const check = async (past: Past, since: number, until: number): Promise<number[][]> => {
    const gaps = [];
    let reached = BigInt(since);
    for await (const part of past.between(BigInt(since), BigInt(until))) {
      expect(isGap(part) ? part.after : part.oldest).toBe(reached);
      reached = isGap(part) ? part.until : part.newest;
      if (isGap(part)) gaps.push([Number(part.after), Number(part.until)]);
      else {
        const state = await stateOf(part, part.oldest);
        expect(state).toEqual(model[Number(part.oldest)].state);
        let count = 0n;
        await part.replay(range, part.oldest, part.newest, ({ key, kv, revision }) => {
          if (kv === undefined) delete state[Buffer.from(key).toString()];
          else state[entryOf(kv)[0]] = entryOf(kv)[1];
          expect(state).toEqual(model[Number(revision)].state);
          count++;
        });
        expect(count).toBe(part.newest - part.oldest);
      }
    }
    expect(reached).toBe(BigInt(until));
    return gaps;
  };
  const last = model.length - 1;
  const revisions = fc.integer({ min: 1, max: last });
  const ranges = [[1, last], ...(await fc.sample(fc.tuple(revisions, revisions), { seed: 122, numRuns: 8 }))];
  const [both, alone] = [await open(true), await open(false)];
  for (const [since, until] of ranges.map((pair) => pair.toSorted((a, b) => a - b))) {
    expect(await check(both, since, until)).toEqual([]);
    expect(await check(alone, since, until)).toEqual(until > copied ? [[Math.max(since, copied), until]] : []);
  }
  // A base that is uploaded during the read lacks the revisions before its compaction.
  const files = readdirSync(copy, { recursive: true, encoding: "utf8" }).sort();
  const late = files.filter((name) => /\.db(\.gz)?$/.test(name)).slice(1);
  expect(late).not.toEqual([]);
  for (const [at, name] of late.entries()) renameSync(join(copy, name), join(folder, `late-${at}`));
  const overtaken = await open(false);
  await overtaken.newest();
  await overtaken.timeOf(2n);
  for (const [at, name] of late.entries()) renameSync(join(folder, `late-${at}`), join(copy, name));
  expect(await check(overtaken, 2, copied)).toEqual([]);
  for (let revision = 4; revision < copied; revision++) {
    const { fromMs, toMs } = model[revision];
    expect(await alone.timeOf(BigInt(revision))).toSatisfy((timeMs: number) => fromMs <= timeMs && timeMs <= toMs);
    expect(await alone.revisionAt(toMs)).toBe(BigInt(revision));
  }
  expect(await both.timeOf(BigInt(last))).toBeUndefined();
  await expect(alone.revisionAt(model[last].toMs)).rejects.toMatchObject({ before: BigInt(copied) });
  await expect(alone.revisionAt(0)).rejects.toThrow("not restorable");
  expect(await both.revisionAt(Infinity)).toBe(BigInt(last));
  await play("compact");
  expect(await check(await open(true), 1, last)).toEqual([[copied, last]]);

  // A key that only the oldest segments have is found, and a mistyped one costs no replay.
  expect((await quorate("history", "/c/early", `--from=${copy}`)).stdout).toMatch(/^revision 2: created.*\nat /m);
  expect((await quorate("undelete", "/c/early", "--dry-run", `--from=${copy}`)).stdout).toContain("Restore 1 key");
  for (const command of ["history", "undelete"]) {
    const { stderr } = await quorate(command, "/c/mistyped", `--from=${copy}`);
    expect(stderr).toMatch(/has no versions|found no deleted key/);
    expect(stderr).not.toContain("Reading the backup");
  }
  const limited = await open(true, 0);
  expect(await limited.archive?.findAbsence({ range: prefixRange(bytes("/c/early")) }, BigInt(last))).toBeDefined();
  expect(limited.archive?.ignored).toMatch(/before revision \d+ were not searched.*--search-all/);

  const segments = readdirSync(copy, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".gz"));
  const lost = segments.sort().find((name) => Number(/-r(\d+)-/.exec(name)?.[1]) >= 5)!;
  const revision = Number(/-r(\d+)-/.exec(lost)?.[1]);
  for (const damage of [(path: string) => writeFileSync(path, "corrupt"), rmSync]) {
    damage(join(copy, lost));
    const damaged = await open(false);
    expect(await damaged.timeOf(BigInt(revision))).toBeUndefined();
    for (const until of [revision, copied]) await check(damaged, 1, until);
  }
});

test("the counts of writes tell an idle cluster from a backup that was not running", async () => {
  const { client, folder, repository, play, backedUp, restart } = await startContinuous();
  const pause = async (): Promise<number> => {
    const startMs = Date.now();
    await eventually("a whole second has passed", () => Date.now() > startMs + 3_000);
    return startMs + 1_500;
  };
  await play("a=1").then(backedUp);
  const idleMs = await pause();
  await play("a=2").then(backedUp);
  await restart([]);
  await play("a=3");
  const stoppedMs = await pause();
  await restart();
  await play("a=4").then(backedUp);

  const platform = createNodePlatform({ log: mute });
  const cluster = await ClusterHistory.open(client, range.key, 60_000);
  const options = { platform, cluster, range, path: join(folder, "db"), report: () => undefined };
  const store = new DirectoryStore(platform, repository);
  const archive = new RepositoryArchive({ ...options, repository: { store, identities: [] } });
  onTestFinished(() => archive.close());
  const buckets = await archive.activity({ sinceMs: 0, untilMs: Date.now(), bucketsMax: 1_000 });
  const writesAt = (timeMs: number): unknown => buckets.find(({ end }) => end > timeMs)?.writes;
  expect([writesAt(idleMs), writesAt(stoppedMs)]).toEqual([0, null]);
});
