/** Opens the repository of `--from` as an archive. */
import type { ClusterHistory } from "../../../tools/history/cluster-history.ts";
import type { KeyRange } from "../../../tools/history/history.ts";
import type { RepositoryArchive } from "../../../tools/history/repository-archive.ts";
import type { Invocation } from "../../shared/command.ts";
import { withPast } from "./past.ts";

/** Calls `use` without an archive if `--from` is not given. @param range - the keys that the command reads. */
export function withArchive<Result>(
  invocation: Invocation,
  openCluster: () => Promise<ClusterHistory>,
  range: KeyRange,
  use: (archive: RepositoryArchive | undefined) => Promise<Result>,
): Promise<Result> {
  return withPast(invocation, { range, openCluster }, ({ archive }) => use(archive));
}
