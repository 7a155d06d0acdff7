/** Kills all members right after a write is acknowledged. The leader must then continue alone without losing the write. */
import type { RecordingClient } from "../history/recorder.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** Long enough for the last write to reach every member's disk, but too short for its commit index to be persisted. */
const afterResponseMs = 20;

/**
 * Restarts the leader with `--force-new-cluster` and records a read of all keys for the checkers.
 *
 * @returns undefined if there is no leader.
 */
export async function forceNewClusterFromLeader(
  world: World,
  machines: readonly Machine[],
  clientOf: (machine: Machine) => RecordingClient,
): Promise<Machine | undefined> {
  const survivor = machines.find(({ member }) => member?.raft.isLeader === true);
  if (survivor === undefined) return undefined;
  const client = clientOf(survivor);
  for (const value of ["1", "2", "3"]) await client.perform({ kind: "put", key: "last", value });
  await world.sleep(afterResponseMs);
  for (const machine of machines) machine.kill();
  survivor.flags = [...survivor.flags, "--force-new-cluster"];
  await survivor.boot();
  for (let isRead = false; !isRead; await world.sleep(300)) {
    isRead = (await client.perform({ kind: "range", key: "a", end: "z" })).kind === "ok";
  }
  return survivor;
}
