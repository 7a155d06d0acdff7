/** Opens the history that a command reads: the cluster's, that of `--from`, or both. */
import { tmpdir } from "node:os";
import { messageOf } from "../../../base/errors.ts";
import { futureMsMax, parseUserTime } from "../../../base/user-time.ts";
import { allowReplayMemory } from "../../../platform/node/heap.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import { ClusterHistory } from "../../../tools/history/cluster-history.ts";
import type { KeyRange } from "../../../tools/history/history.ts";
import { Past } from "../../../tools/history/past.ts";
import { RepositoryArchive } from "../../../tools/history/repository-archive.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { temporaryFilesIn } from "../../shared/snapshot-database.ts";
import { temporaryPath, withBackups } from "../restore/backups.ts";
import { progressPrinter } from "../restore/report.ts";
import { archiveFlags, searchAllFlag } from "./archive-flags.ts";

export interface PastOptions {
  /** The keys that the command reads. */
  readonly range: KeyRange;
  readonly openCluster: () => Promise<ClusterHistory>;
  /**
   * The cluster's part if `--from` is given. `required` is the default. `optional`: the backup is read alone if the cluster is
   * unreachable. `witness`: the backup is read alone, and the cluster only confirms that it is complete.
   */
  readonly cluster?: "required" | "optional" | "witness";
  /** Receives progress and warnings. Default: standard error. */
  readonly report?: (message: string) => void;
}

/** The command declares {@link archiveFlags}. */
export async function withPast<Result>(
  { flags, terminal }: Pick<Invocation, "flags" | "terminal">,
  options: PastOptions,
  use: (past: Past) => Promise<Result>,
): Promise<Result> {
  const { range, openCluster, report = (message) => terminal.error.write(`${message}\n`) } = options;
  const nowMs = Date.now();
  if (!flags.changed("from")) {
    const stray = [...archiveFlags, searchAllFlag].find(({ name }) => flags.changed(name));
    if (stray !== undefined) throw badArguments(`--${stray.name} needs --from`);
    const space = { createFile: temporaryFilesIn(new NodeDisk(mute), [tmpdir()]) };
    return use(new Past({ cluster: await openCluster(), archive: undefined, space, nowMs }));
  }
  const role = options.cluster ?? "required";
  const cluster =
    role === "witness"
      ? undefined
      : await openCluster().catch((error: unknown) => {
          if (role === "required") throw error;
          report(`Warning: only the backup is read, because the cluster cannot be: ${messageOf(error)}`);
          return undefined;
        });
  const platform = createNodePlatform({ log: mute });
  const printProgress = progressPrinter({ write: (line) => report(String(line).trimEnd()) }, platform.clock, false);
  const onWarning = (message: string): void => report(`Warning: ${message}`);
  const runningId = cluster?.clusterId.toString(16);
  return withBackups(flags, { disk: platform.disk, runningId, onWarning }, async (repository) => {
    const archive = new RepositoryArchive({
      platform,
      repository,
      cluster,
      openWitness: role === "witness" ? () => openCluster().catch(() => undefined) : undefined,
      range,
      path: temporaryPath(),
      report,
      searchedBytesMax: flags.changed("search-all") && flags.bool("search-all") ? Infinity : undefined,
      onProgress: (progress) => {
        if (progress.phase === "changes") allowReplayMemory();
        if (terminal.progress !== undefined) terminal.progress.show(progress.done, progress.total);
        else printProgress(progress);
      },
    });
    try {
      return await use(new Past({ cluster, archive, space: archive.space, nowMs }));
    } finally {
      archive.close();
    }
  });
}

/** Reads a time for {@link Past}, and prints how it was understood. `now` is Infinity. Undefined if the flag is not given. */
export function timeOfFlag(
  { flags, terminal }: Pick<Invocation, "flags" | "terminal">,
  name: string,
): number | undefined {
  if (!flags.changed(name)) return undefined;
  const nowMs = Date.now();
  try {
    const { ms, zone } = parseUserTime(flags.text(name), nowMs);
    const time = `${new Date(ms).toISOString()} (read in ${zone})`;
    if (ms > nowMs + futureMsMax) throw new Error(`${time} is in the future`);
    terminal.error.write(`--${name} is ${time}.\n`);
    return ms >= nowMs ? Infinity : ms;
  } catch (error) {
    throw badArguments(`--${name}: ${messageOf(error)}`);
  }
}

/** A number alone is a revision. Any other text is a time, as in {@link timeOfFlag}. */
export function revisionOrTimeOf(
  invocation: Pick<Invocation, "flags" | "terminal">,
  name: string,
): bigint | number | undefined {
  const text = invocation.flags.text(name);
  return /^\d+$/.test(text) ? BigInt(text) : timeOfFlag(invocation, name);
}

/** The revision of `--rev`, or the time of `--time`. */
export function pointOfFlags(invocation: Invocation): bigint | number | undefined {
  const { flags } = invocation;
  if (flags.changed("time") && flags.changed("rev")) throw badArguments("--time and --rev exclude each other");
  return timeOfFlag(invocation, "time") ?? (flags.integer("rev") || undefined);
}

/** Reads the connection flags only when it is called. @param key - any key that the user may read. */
export function clusterOpener(invocation: Invocation, key: Uint8Array): () => Promise<ClusterHistory> {
  let context: Promise<Context> | undefined;
  return async () => {
    const { connect, timeoutMs } = await (context ??= openContext(invocation, { isQuiet: true }));
    return ClusterHistory.open(await connect(), key, timeoutMs);
  };
}
