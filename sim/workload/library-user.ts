/**
 * A program that uses the client library's own watches and leases, and changes its mind: it gives up what it has just asked
 * for, and asks for the next. Other workloads open streams themselves.
 */
import { LeaseKeeper } from "../../src/client/tools/lease-keeper.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { KeyRange } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";

export interface LibraryUserParts {
  readonly id: number;
  readonly random: SeededRandom;
  /** A client of some member that is told by number. */
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

/** They have nothing in common: an event of another watch shows. */
const ranges: readonly KeyRange[] = [{ key: "key-0", end: "key-3" }, { key: "key-3", end: "key-6" }, { key: "key-6" }];
const watchesPerTurn = 8;
const leasedKeyCount = 4;
/** The shortest that members grant with their default election timeout. */
const ttlSeconds = 2;

export async function useLibrary(parts: LibraryUserParts): Promise<void> {
  const { random, connect, isOver, sleep } = parts;
  for (let turn = 1; !isOver(); turn++) {
    const client = connect(random.below(1_000));
    await Promise.all([watchThisAndThat(client, parts), keepForAMoment(client, turn, parts)]);
    await sleep(random.float() * 200);
  }
}

async function watchThisAndThat(
  client: RecordingClient,
  { id, random, sleep, isOver }: LibraryUserParts,
): Promise<void> {
  const outcome = await client.perform({ kind: "range", key: "key-0" });
  if (outcome.kind !== "ok") return;
  const startRevision = outcome.result.revision + 1;
  const watcher = new Watches(client.client);
  for (let count = 0; count < watchesPerTurn && !isOver(); count++) {
    const watch = client.watchWith(watcher, ranges[count % ranges.length], { watcher: id, startRevision });
    if (random.below(2) === 0) watch.cancel();
    else await sleep(random.float() * 500);
    if (random.below(4) === 0) void watcher.requestProgress();
  }
  watcher.close();
}

/** The key goes with its lease, a little after it is not kept any more. */
async function keepForAMoment(
  client: RecordingClient,
  turn: number,
  { id, random, sleep }: LibraryUserParts,
): Promise<void> {
  const lease = String((id + 1) * 1_000_000 + turn);
  const granted = await client.perform({ kind: "leaseGrant", lease, ttlSeconds });
  if (granted.kind !== "ok") return;
  await client.perform({ kind: "put", key: `moment-${turn % leasedKeyCount}`, value: `c${id}-${turn}`, lease });
  const keeper = LeaseKeeper.start(client.client, BigInt(lease), { response: () => undefined, ended: () => undefined });
  if (random.below(2) === 0) await sleep(random.float() * 3_000);
  keeper.stop();
}
