/** Checks the continuous backup of a run: every timeline verifies, and restores hold states that the cluster had. */
import type { Repository } from "../../src/backup/repository/repository.ts";
import { summarizeTimelines } from "../../src/backup/repository/timeline-summary.ts";
import { scanWindows } from "../../src/backup/repository/windows.ts";
import { messageOf } from "../../src/base/errors.ts";
import {
  createVirtualPlatform,
  type SeededRandom,
  VirtualDrive,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";
import { planRestore, type RestoreTarget } from "../../src/offline/restore/restore-plan.ts";
import { restorePoint } from "../../src/offline/restore/restore-point.ts";
import { verifyTimeline } from "../../src/offline/restore/verify-repository.ts";
import type { RangeResult } from "../history/history.ts";
import { dataDir } from "../world/machine.ts";
import { SimLog } from "../world/sim-log.ts";
import type { World } from "../world/world.ts";
import { readRestored, type RestoredBackup } from "./restored-backup.ts";

const revisionsPerWindow = 2;

export interface RestoredRepository {
  readonly problems: readonly string[];
  /** To be compared with the model at their revisions. */
  readonly results: readonly RangeResult[];
}

/** @param latestRevision - the latest state must reach it. */
export async function checkRepository(
  world: World,
  random: SeededRandom,
  latestRevision: number,
): Promise<RestoredRepository> {
  const platform = toolPlatform(world);
  const store = world.backupStore.open(platform);
  const problems: string[] = [];
  const results: RangeResult[] = [];
  const restore = async (target: RestoreTarget, timeline?: string): Promise<number> => {
    const restored = await restoreTarget(world, { store, identities: [], timeline }, target);
    problems.push(...restored.problems);
    results.push(restored.result);
    return restored.result.revision;
  };
  try {
    const { summaries } = await summarizeTimelines(store);
    const windows = [];
    for (const summary of summaries) {
      problems.push(...(await verifyTimeline(platform, { store, identities: [] }, summary, { path: "/db" })).problems);
      windows.push(...(await scanWindows(store, summary)).windows);
    }
    for (const { timeline, from, to } of windows) {
      for (let count = 0; count < revisionsPerWindow; count++) {
        const revision = from.revision + random.below(to.revision - from.revision + 1);
        const reached = await restore({ kind: "revision", revision }, timeline);
        if (reached !== revision) problems.push(`the restore to revision ${revision} reached ${reached}`);
      }
    }
    const latest = await restore({ kind: "latest" });
    if (latest < latestRevision) problems.push(`the latest state has revision ${latest}, not ${latestRevision}`);
  } catch (error) {
    problems.push(messageOf(error));
  }
  return { problems, results };
}

/** Restores to a new drive, whose power fails when the restore reports success. */
export async function restoreTarget(
  world: World,
  repository: Repository,
  target: RestoreTarget,
): Promise<RestoredBackup> {
  const drive = new VirtualDrive({ seed: 1 });
  await restorePoint(toolPlatform(world, drive), repository, await planRestore(repository, target), {
    dataDir,
    walDir: undefined,
    bumpRevision: 0,
    name: "restored",
    initialCluster: "restored=http://10.0.2.1:2380",
    initialClusterToken: "restored",
  });
  return readRestored(drive, world.scheduler);
}

/** The operator's machine. */
export function toolPlatform({ scheduler, internet }: World, drive = new VirtualDrive({ seed: 1 })): VirtualPlatform {
  const log = new SimLog(() => scheduler.nowMs, "fatal");
  return createVirtualPlatform({ scheduler, drive, internet, host: "10.0.9.9", seed: 1, log });
}
