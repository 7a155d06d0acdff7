/** Undelete against its model, on random histories of a member in virtual time. */
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { type Archive, type History, isInRange, ownedKeyValue, prefixRange } from "../../src/tools/history/history.ts";
import type { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { everyNth, fullOr } from "../support/counts.ts";
import { runUndelete, UndeleteModel } from "../support/undelete-model.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const seedCount = Number(process.env["QUORATE_RUNS"] ?? fullOr(6, 1));
/** 127: the only deletion is in a gap of the backup. 146, 174: a compaction divides a deletion while an older one is unfinished. */
const regressionSeeds = [127, 146, 174];
/** 31: a gap hides all deletions but those of locks. 33: one request deletes a key together with locks. */
const lockSeeds = [31, 33];
const seeds = new Set([
  ...Array.from({ length: seedCount }, (_, index) => firstSeed + index),
  ...everyNth(2, regressionSeeds),
  ...everyNth(2, lockSeeds),
]);
const steps = 60;

/** Copies the cluster's history into memory, as a backup holds it. */
async function copyHistory(client: Client): Promise<(until: bigint) => History> {
  const all = prefixRange(new Uint8Array());
  const cluster = await ClusterHistory.open(client, all.key, 30_000);
  const { oldest } = cluster;
  const changes: { key: Uint8Array; revision: bigint; kv: KeyValue | undefined }[] = [];
  for await (const kv of cluster.read(all, oldest)) changes.push({ key: kv.key, revision: oldest, kv });
  await cluster.replay(all, oldest, cluster.newest, ({ key, revision, kv }) => {
    changes.push({ key: new Uint8Array(key), revision, kv: kv && ownedKeyValue(kv) });
  });
  return (until) => ({
    oldest,
    newest: until < cluster.newest ? until : cluster.newest,
    async *read(range, at, { filter } = {}) {
      const selected = changes.filter(
        ({ key, revision }) => revision <= at && isInRange(range, key) && filter?.(key) !== false,
      );
      const newest = [...new Map(selected.map(({ key, kv }) => [key.join(), kv])).values()];
      yield* newest.filter((kv) => kv !== undefined).sort((a, b) => Buffer.compare(a.key, b.key));
    },
    async replay(range, after, last, visit) {
      for (const it of changes) if (it.revision > after && it.revision <= last && isInRange(range, it.key)) visit(it);
    },
  });
}

test.each([...seeds])("random history %i", async (seed) => {
  const fleet = await VirtualFleet.bootstrap(1);
  const access = fleet.access("m1");
  const client = await access.connect(access.endpoints);
  onTestFinished(() => {
    client.close();
    fleet.close();
  });
  const random = new SeededRandom(seed);
  const model = new UndeleteModel(random, [...regressionSeeds, ...lockSeeds].includes(seed) ? undefined : random);
  const backup = (["complete", "with gaps", "none"] as const)[seed % 3];
  const copies: ((until: bigint) => History)[] = [];
  const archive: Archive = {
    historyUpTo: async (revision) => copies.map((copy) => copy(revision)).findLast(({ oldest }) => oldest <= revision),
  };
  let isHistoryComplete = true;
  let restored = 0;

  const compact = async (): Promise<void> => {
    const { oldest, newest } = await ClusterHistory.open(client, Uint8Array.of(0), 30_000);
    const revision = newest - BigInt(random.below(4));
    if (revision <= oldest) return;
    if (backup === "complete" || (backup === "with gaps" && random.below(2) === 0))
      copies.push(await copyHistory(client));
    else isHistoryComplete = false;
    await client.call(methods.compact, { revision });
  };
  const scenario = async (): Promise<void> => {
    for (let step = 0; step < steps; step++) {
      await model.step(client);
      if (!regressionSeeds.includes(seed) && random.below(2) === 0) await model.stepLock(client);
      if (random.below(6) === 0) await compact();
      const request = { ...model.drawRequest(), writes: random.below(4) === 0 };
      const result = await runUndelete(client, request, backup === "none" ? undefined : archive);
      model.check(request, result, { isHistoryComplete });
      if (request.writes) await model.recordUndelete(client, result);
      restored += result.values.size;
    }
  };
  await fleet.run(scenario());
  expect(restored).toBeGreaterThan(0);
});
