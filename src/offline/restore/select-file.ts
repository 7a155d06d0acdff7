/** Selects one of the snapshot files that have no record. Their revisions order them, and the files' times can only contradict that. */
import type { Judgement } from "../../backup/judgement/judge.ts";
import { type Choice, Refusal } from "../../backup/judgement/refusal.ts";
import type { Repository } from "../../backup/repository/repository.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { isSelected } from "./select-base.ts";
import type { SnapshotFile, SnapshotFiles } from "./snapshot-files.ts";

/** Files that were copied together have about the same time. */
const sameTimeMs = 1_000;
const listedMax = 5;

export const unrecorded: Judgement = {
  verdict: "unchecked",
  cause: "unrecorded",
  reason: "the file has no record, so only its own SHA-256 is checked",
};

export function choiceOfFile({ key, revision, clusterId }: SnapshotFile): Choice {
  return { description: `revision ${revision} of cluster ${clusterId}`, flags: { base: key } };
}

/** @param files - at least one snapshot. @throws {Refusal} if another file may be meant. @throws {Error} if none has the target. */
export function selectFile(repository: Repository, files: SnapshotFiles, target: RestoreTarget): SnapshotFile {
  const { store, clusterId } = repository;
  const own = files.snapshots.filter((each) => each.clusterId === (clusterId ?? each.clusterId));
  if (own.length === 0) throw new Error(`${store.url} holds no backup of cluster ${clusterId}`);
  const matches = own.filter(
    ({ revision }) => target.kind === "latest" || (target.kind === "revision" && revision === target.revision),
  );
  const named = matches.find((each) => isSelected(repository, each));
  if (named !== undefined) return named;
  const chosen = matches.at(-1);
  if (chosen === undefined) {
    const problem = target.kind === "time" ? "record no time" : `lack ${describeTarget(target)}`;
    const list = own.slice(-listedMax).map(({ key, revision }) => `${key} has revision ${revision}`);
    throw new Error(`the snapshot files in ${store.url} ${problem}; select one by its revision: ${list.join(", ")}`);
  }
  const refusal = (problem: string, sides: readonly SnapshotFile[]): Refusal =>
    new Refusal(problem, sides.map(choiceOfFile), { isBad: false });
  const newestOfClusters = [...new Map(matches.map((each) => [each.clusterId, each])).values()];
  if (newestOfClusters.length > 1) throw refusal(`${store.url} holds snapshots of several clusters`, newestOfClusters);
  if (target.kind !== "latest") return chosen;
  const isLater = ({ modifiedMs }: Pick<SnapshotFile, "modifiedMs">): boolean =>
    modifiedMs > chosen.modifiedMs + sameTimeMs;
  const rival = matches.findLast((each) => isLater(each) && each.revision < chosen.revision);
  if (rival !== undefined) {
    const problem = `${rival.key} is a newer file than ${chosen.key}, but has a lower revision: it was copied, or the cluster was restored or reinstalled`;
    throw refusal(problem, [chosen, rival]);
  }
  const unreadable = files.unreadable.find((each) => each.modifiedMs >= chosen.modifiedMs);
  if (unreadable !== undefined) throw refusal(`a newer file may be a snapshot: ${unreadable.problem}`, [chosen]);
  return chosen;
}

export function noReadableSnapshot(url: string, files: SnapshotFiles | undefined): string {
  const problems = files?.unreadable.slice(-listedMax).map(({ problem }) => problem) ?? [];
  return problems.length === 0 ? `${url} holds no backup` : `${url} holds no readable backup: ${problems.join("; ")}`;
}
