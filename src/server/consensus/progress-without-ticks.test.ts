/**
 * On a healthy cluster, no request depends on a timer or on a later request. All timers of the members are suspended, including
 * Raft's ticks and the periodic commit, while seeded groups of overlapping requests run.
 */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { fullOr } from "../../../test/support/counts.ts";
import { recipes } from "../../../test/support/recipe-methods.ts";
import { type ServedMember, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import { SeededRandom, VirtualClock } from "../../platform/virtual/index.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const rounds = Number(process.env["QUORATE_RUNS"] ?? fullOr(60, 12));
/** Shorter timers model the latency of the disk. */
const suspendedFromMs = 10;
const lease = { ID: 1n, TTL: 1_000_000n };
const all = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };

type Operation = (via: ServedMember, random: SeededRandom) => Promise<unknown>;

const keyOf = (random: SeededRandom): Buffer => Buffer.from(`k${random.below(8)}`);
const times = (count: number, send: () => Promise<unknown>): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, send));

/** As the API server does for a consistent read from its cache. @param past - how many revisions the watches must catch up. */
async function awaitProgress(via: ServedMember, past: number, watches: number): Promise<void> {
  const { revision } = (await via.send(methods.range, { ...all, countOnly: true })).header!;
  const watch = via.stream(methods.watch);
  const startRevision = past === 0 ? 0n : BigInt(Math.max(1, Number(revision) - past));
  for (let count = 0; count < watches; count++) watch.send({ createRequest: { ...all, startRevision, prevKv: true } });
  watch.send({ progressRequest: {} });
  let response = await watch.next();
  while (response.watchId !== -1n && !response.canceled) response = await watch.next();
  if (!response.canceled) expect(response.header!.revision).toBeGreaterThanOrEqual(revision);
  watch.stream.cancel();
}

const operations: Record<string, Operation> = {
  get: (via, random) => via.send(methods.range, { key: keyOf(random) }),
  lists: (via) => times(4, () => via.send(methods.range, all)),
  put: (via, random) => via.send(methods.put, { key: keyOf(random) }),
  puts: (via, random) => times(40, () => via.send(methods.put, { key: keyOf(random) })),
  largePuts: (via, random) =>
    times(6, () => via.send(methods.put, { key: keyOf(random), value: Buffer.alloc(40_000) })),
  delete: (via) => via.send(methods.deleteRange, { ...all, prevKv: true }),
  readTxn: (via) => via.send(methods.txn, { success: [{ requestRange: all }] }),
  writeTxn: (via, random) =>
    via.send(methods.txn, { success: [{ requestPut: { key: keyOf(random) } }, { requestRange: all }] }),
  progress: (via) => awaitProgress(via, 0, 1),
  progressAfterCatchUp: (via, random) => awaitProgress(via, 1 + random.below(20), 1 + random.below(4)),
  timeToLive: (via) => via.send(methods.leaseTimeToLive, { ID: lease.ID, keys: true }),
  memberList: (via) => via.send(methods.memberList, { linearizable: true }),
  authStatus: (via) => via.send(methods.authStatus, {}),
  hash: (via) => via.send(methods.hashKv, {}),
  defragment: (via) => via.send(methods.defragment, {}),
  async keepAlive(via) {
    const renewals = via.stream(methods.leaseKeepAlive);
    for (const ID of [lease.ID, 2n, lease.ID]) renewals.send({ ID });
    for (const TTL of [lease.TTL, 0n, lease.TTL]) expect(await renewals.next()).toMatchObject({ TTL });
    renewals.stream.cancel();
  },
  async lock(via) {
    const { ID } = await via.send(methods.leaseGrant, { TTL: lease.TTL });
    await via.send(recipes.lock, { name: Buffer.from("mutex"), lease: ID });
    await via.send(methods.leaseRevoke, { ID });
  },
};

/** @returns a function that suspends the timers. */
function interceptTimers(): () => void {
  let isSuspended = false;
  onTestFinished(
    wrap(VirtualClock.prototype, "setTimer", function (this: VirtualClock, setTimer, callback, delayMs) {
      return setTimer.call(this, () => (isSuspended && delayMs >= suspendedFromMs ? undefined : callback()), delayMs);
    }),
  );
  return () => void (isSuspended = true);
}

const small = 128 << 10;

test.each([
  { seed: firstSeed, buffers: {} },
  { seed: firstSeed + 1, buffers: { writeBufferBytes: small } },
  { seed: firstSeed + 2, buffers: { writeBufferBytes: small, raftLogBytes: small } },
])("overlapping requests complete without timers: seed $seed, $buffers", async ({ seed, buffers }) => {
  const suspend = interceptTimers();
  const { cluster, leader, members } = await startServedCluster({ memory: { ...memoryBudget(undefined), ...buffers } });
  const random = new SeededRandom(seed);
  const names = Object.keys(operations);
  await leader.call(methods.leaseGrant, lease);
  suspend();
  for (let round = 0; round < rounds; round++) {
    const unfinished = new Set<string>();
    const spreadMs = [0, 0.2, 3][random.below(3)];
    for (let count = 2 + random.below(5); count > 0; count--) {
      const [name, via] = [names[random.below(names.length)], members[random.below(members.length)]];
      const label = `${count}: ${name} on ${via === leader ? "the leader" : via.virtual.name}`;
      unfinished.add(label);
      operations[name](via, random).then(
        () => unfinished.delete(label),
        (error: unknown) => unfinished.add(`${label}: ${String(error)}`),
      );
      await cluster.scheduler.runFor(random.float() * spreadMs);
    }
    await cluster.scheduler.runFor(1000);
    expect([...unfinished], `round ${round}`).toEqual([]);
  }
});
