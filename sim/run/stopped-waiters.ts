/**
 * Shuts down a member of a healthy cluster while Lock and Campaign calls wait at it, over gRPC and JSON. Their keys must leave
 * the queue, or they would later hold the lock for clients that have seen an error. During faults that is not guaranteed,
 * because the member may have no leader.
 */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { Violation } from "../history/history.ts";
import type { Claim } from "../history/lock-client.ts";
import { queueKeyOf, queueKeyPrefix } from "../history/lock-history.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { clientIds, type Clients } from "./clients.ts";

const name = `${queueKeyPrefix}shutdown`;
/** Longer than the check, so that no key is deleted with its lease. */
const ttlSeconds = 600;
const joinMs = 500;
const calls = [
  { kind: "lock", protocol: "grpc" },
  { kind: "lock", protocol: "json" },
  { kind: "election", protocol: "grpc" },
  { kind: "election", protocol: "json" },
] as const;

export interface StoppedWaitersParts {
  readonly world: World;
  readonly clients: Clients;
  readonly machines: readonly Machine[];
  readonly random: SeededRandom;
}

/** Checks nothing if the cluster rejects the calls, as it does when its database is full. */
export async function checkStoppedWaiters(parts: StoppedWaitersParts): Promise<Violation | undefined> {
  const { world, clients, machines, random } = parts;
  const machine = machines[random.below(machines.length)];
  const client = clients.clientOf(machine, clientIds.stoppedWaiters);
  const locks = clients.lockClientOf(machine, clientIds.stoppedWaiters);
  const queue = async (): Promise<string[] | undefined> => {
    const outcome = await client.perform({ kind: "range", key: `${name}/`, end: `${name}0` });
    if (outcome.kind !== "ok" || outcome.result.kind !== "range") return undefined;
    return outcome.result.pairs.map(({ key }) => key);
  };
  /** By key: the calls that have not acquired. */
  const waiters = new Map<string, string>();
  // The first call acquires.
  for (const [position, { kind, protocol }] of [calls[0], ...calls].entries()) {
    const claim: Claim = { kind, name, lease: BigInt(clientIds.stoppedWaiters * 1_000_000 + position) };
    const granted = await client.perform({ kind: "leaseGrant", lease: String(claim.lease), ttlSeconds });
    if (granted.kind !== "ok") return undefined;
    const acquired = locks.acquire(claim, "", { protocol, afterMs: ttlSeconds * 1_000, endsBy: "deadline" });
    if (position === 0 && (await acquired) === undefined) return undefined;
    const key = queueKeyOf(name, claim.lease);
    waiters.set(key, `${kind} over ${protocol}`);
    void acquired.then((revision) => revision !== undefined && waiters.delete(key));
  }
  await world.sleep(joinMs);
  if ((await queue())?.length !== calls.length + 1) return undefined;
  await machine.stop();
  await machine.boot();
  let keys = await queue();
  for (; keys === undefined; keys = await queue()) await world.sleep(joinMs);
  const details = keys.filter((key) => waiters.has(key)).map((key) => `${key}: ${waiters.get(key)}`);
  if (details.length === 0) return undefined;
  return { checker: "locks", message: `waiters stay in the queue after the shutdown of ${machine.name}`, details };
}
