/**
 * A client that uses the client library's watches and leases, and often cancels them right after creating them. The
 * other workloads open their streams directly.
 */
import { LeaseKeeper } from "../../src/client/tools/lease-keeper.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { KeyRange } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";

export interface LibraryUserParts {
  readonly id: number;
  readonly random: SeededRandom;
  /** Returns a client of the member that `choice` selects. */
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

/** The ranges are disjoint, so an event delivered to the wrong watch is detected. */
const ranges: readonly KeyRange[] = [{ key: "key-0", end: "key-3" }, { key: "key-3", end: "key-6" }, { key: "key-6" }];
const watchesPerRound = 8;
const leasedKeyCount = 4;
/** The minimum TTL with the default election timeout. */
const ttlSeconds = 2;

export async function useLibrary(parts: LibraryUserParts): Promise<void> {
  const { random, connect, isOver, sleep } = parts;
  for (let round = 1; !isOver(); round++) {
    const client = connect(random.below(1_000));
    await Promise.all([cycleWatches(client, parts), keepLeaseBriefly(client, round, parts)]);
    await sleep(random.float() * 200);
  }
}

async function cycleWatches(client: RecordingClient, { id, random, sleep, isOver }: LibraryUserParts): Promise<void> {
  const outcome = await client.perform({ kind: "range", key: "key-0" });
  if (outcome.kind !== "ok") return;
  const startRevision = outcome.result.revision + 1;
  const watcher = new Watches(client.client);
  for (let count = 0; count < watchesPerRound && !isOver(); count++) {
    const watch = client.watchWith(watcher, ranges[count % ranges.length], { watcher: id, startRevision });
    if (random.below(2) === 0) watch.cancel();
    else await sleep(random.float() * 500);
    if (random.below(4) === 0) void watcher.requestProgress();
  }
  watcher.close();
}

/** The key must be deleted with its lease soon after the renewals stop. */
async function keepLeaseBriefly(
  client: RecordingClient,
  round: number,
  { id, random, sleep }: LibraryUserParts,
): Promise<void> {
  const lease = String((id + 1) * 1_000_000 + round);
  const granted = await client.perform({ kind: "leaseGrant", lease, ttlSeconds });
  if (granted.kind !== "ok") return;
  await client.perform({ kind: "put", key: `moment-${round % leasedKeyCount}`, value: `c${id}-${round}`, lease });
  const keeper = LeaseKeeper.start(client.client, BigInt(lease), { response: () => undefined, ended: () => undefined });
  if (random.below(2) === 0) await sleep(random.float() * 3_000);
  keeper.stop();
}
