/** Opens the repository of `--from` as an archive, with a temporary directory for the databases rebuilt from it. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterHistory } from "../../../tools/history/cluster-history.ts";
import type { KeyRange } from "../../../tools/history/history.ts";
import { RepositoryArchive } from "../../../tools/history/repository-archive.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { withRepository } from "../backup/repository-flags.ts";
import { clusterIdOf } from "../restore/run.ts";
import { archiveFlags } from "./archive-flags.ts";

/** Calls `use` without an archive if `--from` is not given. @param range - the keys that the command reads. */
export async function withArchive<Result>(
  { flags, terminal }: Invocation,
  openCluster: () => Promise<ClusterHistory>,
  range: KeyRange,
  use: (archive: RepositoryArchive | undefined) => Promise<Result>,
): Promise<Result> {
  if (!flags.changed("from")) {
    const stray = archiveFlags.find(({ name }) => flags.changed(name));
    if (stray !== undefined) throw badArguments(`--${stray.name} needs --from`);
    return use(undefined);
  }
  const clusterId = clusterIdOf(flags);
  const cluster = await openCluster();
  const platform = createNodePlatform({ log: mute });
  return withRepository(flags.text("from"), flags, platform, async (repository) => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-history-"));
    const report = (message: string): void => terminal.error.write(`${message}\n`);
    const archive = new RepositoryArchive({
      platform,
      repository: { ...repository, clusterId },
      cluster,
      range,
      path: join(directory, "db"),
      report,
    });
    const cleanUp = (): void => {
      archive.close();
      rmSync(directory, { recursive: true, force: true });
    };
    return withCleanup(cleanUp, () => use(archive));
  });
}
