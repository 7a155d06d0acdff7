/** Reads the changes of `quorate changes` from a cluster, a backup or two snapshots. */
import { tmpdir } from "node:os";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import { type ChangeOptions, ChangeSet } from "../../../tools/changes/change-set.ts";
import { resolveWindow } from "../../../tools/changes/window.ts";
import { ClusterHistory, retryIfCompacted } from "../../../tools/history/cluster-history.ts";
import type { Past } from "../../../tools/history/past.ts";
import type { Scope } from "../../../tools/history/scope.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure } from "../../shared/failure.ts";
import { temporaryFilesIn } from "../../shared/snapshot-database.ts";
import { openSnapshotFile } from "../get/snapshot-file.ts";
import { wantsJson } from "../get/value-flags.ts";
import { viewOptions } from "../get/view-options.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { withPast } from "../history/past.ts";
import { readScope, type ScopeRequest } from "../history/read-scope.ts";
import { partialExitCode } from "../undelete/run.ts";
import { type Listing, printJson, printText } from "./report.ts";
import { readBounds, readChangeOptions } from "./window.ts";

type OptionsFor = (scope: Scope) => ChangeOptions;

export async function runChanges(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const request = readScope(invocation, { isOptional: true });
  const common = readChangeOptions(invocation);
  const optionsFor: OptionsFor = (scope) => ({ ...common(scope), showsAll: flags.bool("all") });
  const snapshots = flags.take("snapshot");
  const listing = await (snapshots.length > 0
    ? compareSnapshots(invocation, snapshots, request, optionsFor)
    : readHistory(invocation, request, optionsFor));
  using changes = listing.changes;
  const diffs = flags.bool("diff") ? viewOptions(flags) : undefined;
  (wantsJson(flags) ? printJson : printText)(terminal.output, listing, diffs);
  if (changes.gaps.length > 0 || listing.doubts.length > 0) throw new CommandFailure(partialExitCode, undefined);
}

/** The caller disposes of the changes. */
export async function readHistory(
  invocation: Invocation,
  request: ScopeRequest,
  optionsFor: OptionsFor,
  open = (): Promise<Pick<Context, "connect" | "timeoutMs">> => openContext(invocation, { isQuiet: true }),
): Promise<Listing> {
  const hasBackup = invocation.flags.changed("from");
  const bounds = readBounds(invocation);
  if (hasBackup && bounds.since === undefined) throw badArguments("--from needs --since");
  let context: ReturnType<typeof open> | undefined;
  const openCluster = async (): Promise<ClusterHistory> => {
    const { connect, timeoutMs } = await (context ??= open());
    return ClusterHistory.open(await connect(), request.firstKey, timeoutMs);
  };
  const read = async (past: Past): Promise<Listing> => {
    const window = await resolveWindow(past, bounds);
    const scope = await request.resolve(past, [window.until, window.since]);
    const changes = await ChangeSet.read(past, window, optionsFor(scope));
    return { changes, window, hasBackup, doubts: [...window.uncovered.map(({ message }) => message), ...past.doubts] };
  };
  return retryIfCompacted(() => withPast(invocation, { range: request.range, openCluster, cluster: "optional" }, read));
}

async function compareSnapshots(
  { flags, terminal }: Invocation,
  paths: readonly string[],
  request: ScopeRequest,
  optionsFor: OptionsFor,
): Promise<Listing> {
  if (paths.length !== 2) throw badArguments("give --snapshot twice: the earlier file, then the later one");
  const others = ["since", "until", ...archiveFlags.map(({ name }) => name)];
  const stray = others.find((name) => name !== "identity-file" && flags.changed(name));
  if (stray !== undefined) throw badArguments(`--snapshot excludes --${stray}`);
  using files = new DisposableStack();
  const open = async (path: string) =>
    files.adopt(await openSnapshotFile(path, terminal, flags.text("identity-file")), (file) => file.close()).history;
  const [earlier, later] = [await open(paths[0]), await open(paths[1])];
  const createFile = temporaryFilesIn(new NodeDisk(mute), [tmpdir()]);
  const changes = await ChangeSet.compare(
    [earlier, later],
    createFile,
    optionsFor(await request.resolve([later, earlier])),
  );
  return { changes, window: { since: earlier.newest, until: later.newest }, hasBackup: false, doubts: [] };
}
