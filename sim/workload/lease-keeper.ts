/**
 * A client that only renews one short lease with a key attached. It stays with its member when other clients time out,
 * so it exposes a deposed leader that still accepts renewals.
 */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { Request } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";

/** The minimum TTL with the default election timeout. */
const ttlSeconds = 2;
const renewEveryMs = 250;
/** Around the time at which the leader proposes the revocation. */
const lateMs = { least: 2_000, spread: 1_500 };

export interface LeaseKeeperParts {
  readonly id: number;
  readonly random: SeededRandom;
  /** Returns a client of the member that `choice` selects. */
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

/** @param isLate - the first renewal of each lease comes after its TTL. If it succeeds, the lease must live on. */
export async function keepLeases(
  { id, random, connect, sleep, isOver }: LeaseKeeperParts,
  isLate = false,
): Promise<void> {
  for (let leases = 1; !isOver(); leases++) {
    const client = connect(random.below(1_000));
    const lease = String((id + 1) * 1_000_000 + leases);
    const done = async (request: Request): Promise<boolean> => (await client.perform(request)).kind === "ok";
    if (!(await done({ kind: "leaseGrant", lease, ttlSeconds }))) {
      await sleep(random.float() * renewEveryMs);
      continue;
    }
    if (!(await done({ kind: "put", key: `kept-${id}`, value: `c${id}-${leases}`, lease }))) continue;
    let failures = 0;
    if (isLate) await sleep(lateMs.least + random.float() * lateMs.spread);
    for (let renewals = isLate ? 10 : Infinity; renewals > 0 && !isOver() && failures < 6; renewals--) {
      await sleep(random.float() * 2 * renewEveryMs);
      const outcome = await client.perform({ kind: "leaseKeepAlive", lease });
      if (outcome.kind !== "ok") failures++;
      else if (outcome.result.kind !== "leaseKeepAlive" || outcome.result.ttlSeconds === 0) break;
    }
  }
}
