/** Restores from the model's repository, and compares the result with the clusters' records. */
import { retryingStore } from "../../src/backup/store/retrying-store.ts";
import type { Repository } from "../../src/backup/repository/repository.ts";
import { InvariantError } from "../../src/base/assert.ts";
import { asError } from "../../src/base/errors.ts";
import { planRestore, type RestorePlan, type RestoreTarget } from "../../src/offline/restore/restore-plan.ts";
import { restorePoint } from "../../src/offline/restore/restore-point.ts";
import { VirtualDrive } from "../../src/platform/virtual/index.ts";
import { readRestored } from "../run/restored-backup.ts";
import { toolPlatform } from "../run/restored-repository.ts";
import { dataDir } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { ModelCluster } from "./model-cluster.ts";

export interface Restored {
  readonly plan: RestorePlan;
  readonly cluster: ModelCluster;
  readonly revision: number;
}

/** A repository as `quorate` opens it. */
export function openRepository(world: World, identities: readonly string[]): Repository {
  const platform = toolPlatform(world);
  return { store: retryingStore(world.backupStore.open(platform), platform), identities };
}

/**
 * @returns the error if the restore refuses.
 * @throws {Error} if it reports success for a state that its cluster never had, or that is not the requested revision.
 */
export async function restoreAndCompare(
  world: World,
  repository: Repository,
  target: RestoreTarget,
  clusters: readonly ModelCluster[],
): Promise<Restored | Error> {
  const drive = new VirtualDrive({ seed: 1 });
  const member = { name: "r", initialCluster: "r=http://10.0.2.1:2380", initialClusterToken: "r" };
  let plan: RestorePlan;
  try {
    plan = await planRestore(repository, target);
    const options = { ...member, dataDir, walDir: undefined, bumpRevision: 0 };
    await restorePoint(toolPlatform(world, drive), repository, plan, options);
  } catch (error) {
    if (error instanceof InvariantError || error instanceof TypeError) throw error;
    return asError(error);
  }
  const { problems, result } = await readRestored(drive, world.scheduler);
  const { revision, pairs } = result;
  const fail = (problem: string): never => {
    throw new Error(`the restore of ${JSON.stringify(target)} from ${plan.timeline?.id} ${problem}`);
  };
  const actual = JSON.stringify(pairs.map(({ key, value }) => [key, value]));
  // The cluster ID is lost with the manifest and the records.
  const candidates = clusters.filter(({ id }) => id === plan.clusterId || plan.clusterId === "0");
  const cluster = candidates.findLast((each) => JSON.stringify([...each.valuesAt(revision)].sort(byKey)) === actual);
  if (problems.length > 0) fail(problems.join());
  if (revision !== (plan.revision ?? revision)) fail(`has revision ${revision}, and its plan had ${plan.revision}`);
  return { plan, revision, cluster: cluster ?? fail(`has ${actual} at revision ${revision}`) };
}

/** The revisions after which the cluster's clock passed the time. */
export function crossingsOf({ bursts, states }: ModelCluster, timeMs: number): number[] {
  const all = [{ revision: states[0].revision, startMs: -Infinity, endMs: -Infinity }, ...bursts];
  return all.flatMap((burst, at) => {
    const isInside = burst.startMs <= timeMs && timeMs < burst.endMs;
    const before = all[at - 1]?.revision ?? 0;
    if (isInside) return Array.from({ length: burst.revision - before + 1 }, (_, step) => before + step);
    return burst.endMs <= timeMs && (all[at + 1]?.startMs ?? Infinity) > timeMs ? burst.revision : [];
  });
}

function byKey([a]: readonly string[], [b]: readonly string[]): number {
  return a < b ? -1 : 1;
}
