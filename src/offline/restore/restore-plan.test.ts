/** Plans in a repository with one segment a second for many days. The store computes its listing, and counts requests. */
import { expect, test } from "vitest";
import { everyNth, fullOr } from "../../../test/support/counts.ts";
import { baseKey, changesFolder, manifestKey, type Note, noteKey, segmentKey } from "../../backup/repository/keys.ts";
import { summarizeTimelines } from "../../backup/repository/timeline-summary.ts";
import { manifestOf } from "../../backup/repository/timeline.ts";
import { sampleWindows } from "../../backup/repository/windows.ts";
import { MissingObjectError, type ObjectStore } from "../../backup/store/object-store.ts";
import { planRestore, type RestoreTarget } from "./restore-plan.ts";

const id = "000001-00000000";
const startMs = Date.parse("2026-01-01T00:00:00Z");
const day = 86_400;
const baseInterval = day / 4;
const pageKeys = 1_000;

interface Shape {
  readonly days: number;
  /** Entries in each segment. Each raises the revision by one. */
  readonly entries: number;
  readonly timeOf?: (second: number) => number;
  readonly lostSecond?: number;
  readonly notes?: readonly Note[];
}

/** Everything is named as encrypted, so a plan without an identity downloads no segment. */
function repositoryOf({ days, entries, timeOf = (second) => startMs + 1_000 * second, lostSecond, notes = [] }: Shape) {
  const seconds = days * day - 1_234;
  const pointOf = (second: number) => ({ index: second * entries, revision: second * entries, timeMs: timeOf(second) });
  const names = { member: "a", isEncrypted: true, term: 2, fingerprint: "0".repeat(16), digest: "0".repeat(32) };
  const segmentOf = (second: number): string =>
    segmentKey(id, { ...pointOf(second), ...names, first: (second - 1) * entries + 1 });
  const bases = Array.from({ length: days * 4 }, (_, at) =>
    baseKey(id, { ...pointOf(1 + at * baseInterval), ...names }),
  );
  const others = [...bases, ...bases.map((key) => `${key}.json`), ...notes.map((note) => noteKey(id, note))].sort();
  const secondAfter = (key: string): number => {
    let [low, high] = [1, seconds + 1];
    while (low < high)
      [low, high] = segmentOf((low + high) >> 1) > key ? [low, (low + high) >> 1] : [((low + high) >> 1) + 1, high];
    return low;
  };
  function* keysAfter(after: string): Generator<string> {
    yield* others.filter((key) => key > after);
    for (let second = secondAfter(after); second <= seconds; second++)
      if (second !== lostSecond) yield segmentOf(second);
  }
  const counter = { requests: 0 };
  const manifest = manifestOf({ id, clusterId: "c", createdAt: new Date(startMs).toISOString(), parent: null });
  const store: Pick<ObjectStore, "url" | "get" | "list" | "children"> = {
    url: "s3://large",
    async *get(key) {
      counter.requests++;
      if (key !== manifestKey(id)) throw new MissingObjectError("s3://large", key);
      yield await Promise.resolve(Buffer.from(JSON.stringify(manifest)));
    },
    async *list(folder, { namePrefix = "", after = folder + namePrefix } = {}) {
      let count = await Promise.resolve(0);
      counter.requests++;
      for (const key of keysAfter(after)) {
        if (!key.startsWith(folder + namePrefix)) return;
        if (count > 0 && count % pageKeys === 0) counter.requests++;
        count++;
        yield { key, size: 100 };
      }
    },
    children(folder) {
      counter.requests++;
      if (!folder.startsWith(changesFolder(id))) return Promise.resolve([`${id}/`]);
      return Promise.resolve(
        [segmentOf(1), segmentOf(seconds)].flatMap((key) =>
          key.startsWith(folder) ? key.slice(folder.length).replace(/\/.*/, "/") : [],
        ),
      );
    },
  };
  const plan = (target: RestoreTarget) => planRestore({ store: store as ObjectStore, identities: [] }, target);
  const windows = async () =>
    sampleWindows(store as ObjectStore, (await summarizeTimelines(store as ObjectStore)).summaries[0]);
  return { counter, seconds, plan, windows };
}

test.each(fullOr([7, 90], [90]))(
  "a plan takes at most 20 requests with %i days of 20 writes a second",
  async (days) => {
    const { counter, seconds, plan, windows } = repositoryOf({ days, entries: 20 });
    const measure = async <Result>(work: () => Promise<Result>): Promise<Result> => {
      counter.requests = 0;
      const result = await work();
      expect(counter.requests).toBeLessThanOrEqual(20);
      return result;
    };
    const latest = await measure(() => plan({ kind: "latest" }));
    expect(latest).toMatchObject({ revision: seconds * 20, isEstimate: true, segments: baseInterval - 1_235 });
    for (const second of everyNth(5, [2, 999, 4_000, 12_345, baseInterval, 3 * day + 20_000, seconds - 1])) {
      const revision = second * 20 - 3;
      expect((await measure(() => plan({ kind: "revision", revision }))).end.index).toBe(second * 20);
      expect((await measure(() => plan({ kind: "index", index: revision }))).end.index).toBe(second * 20);
      const byTime = await measure(() => plan({ kind: "time", timeMs: startMs + 1_000 * second + 500 }));
      expect([byTime.beforeEnd.index, byTime.end.index, byTime.warnings]).toEqual([second * 20, second * 20 + 20, []]);
    }
    const listed = await measure(windows);
    expect(listed.windows.map(({ from, to }) => [from.revision, to.revision])).toEqual([[20, seconds * 20]]);
  },
);

test("the last segment is found among ten thousand in one folder", async () => {
  const { counter, seconds, plan } = repositoryOf({ days: 3, entries: 1 });
  expect((await plan({ kind: "latest" })).revision).toBe(seconds);
  expect(counter.requests).toBeLessThanOrEqual(20);
});

test("a recorded gap is found far from any base", async () => {
  const lostSecond = day + 15_000;
  const notes = [{ kind: "gap", first: lostSecond, index: lostSecond }] as const;
  const { plan, windows, seconds } = repositoryOf({ days: 2, entries: 1, lostSecond, notes });
  await expect(plan({ kind: "revision", revision: lostSecond + 3_000 })).rejects.toThrow(
    `--to-index ${lostSecond - 1})`,
  );
  expect((await windows()).windows.map(({ from, to }) => [from.index, to.index])).toEqual([
    [1, lostSecond - 1],
    [day + baseInterval + 1, seconds],
  ]);
});

test("a missing segment at the target is reported with the true last restorable point", async () => {
  const { plan } = repositoryOf({ days: 1, entries: 1, lostSecond: 15_000 });
  await expect(plan({ kind: "index", index: 15_000 })).rejects.toThrow("--to-index 14999)");
});

test.each([
  ["ahead", 8 * day],
  ["behind", -8 * day],
])("a time is found although the clock was eight days %s for ten hours", async (_, offset) => {
  const [from, to] = [10_000, 46_000];
  const timeOf = (second: number): number => startMs + 1_000 * (second + (second >= from && second < to ? offset : 0));
  const step = offset > 0 ? to : from;
  const notes = [{ kind: "clock", index: step, fromMs: timeOf(step - 1), toMs: timeOf(step) }] as const;
  const { plan } = repositoryOf({ days: 1, entries: 1, timeOf, notes });
  for (const second of fullOr([5_000, 47_000, 70_000], [5_000, 47_000])) {
    const { beforeEnd, warnings } = await plan({ kind: "time", timeMs: timeOf(second) + 500 });
    expect(beforeEnd.index).toBe(second);
    expect(warnings).toHaveLength(offset > 0 === second > from ? 1 : 0);
  }
});

test("a short jump that an earlier release did not record does not end the search", async () => {
  const timeOf = (second: number): number => startMs + 1_000 * (second + (second >= 1_000 && second < 1_200 ? 600 : 0));
  const { plan } = repositoryOf({ days: 1, entries: 1, timeOf });
  const { beforeEnd, warnings } = await plan({ kind: "time", timeMs: timeOf(1_300) + 500 });
  expect([beforeEnd.index, warnings.length]).toEqual([1_300, 1]);
});
