/** The steps of `quorate revert`: read the changes, plan, confirm, write, and print the remaining commands. */
import { counted } from "../../../base/counted.ts";
import { messageOf } from "../../../base/errors.ts";
import { isRelativeTime } from "../../../base/user-time.ts";
import { NodeRandom } from "../../../platform/node/random.ts";
import { type ChangeOptions, ChangeSet } from "../../../tools/changes/change-set.ts";
import { carryOutRevert, prepareRevert, type RevertOptions } from "../../../tools/changes/revert.ts";
import { resolveWindow } from "../../../tools/changes/window.ts";
import { ClusterHistory, retryIfCompacted } from "../../../tools/history/cluster-history.ts";
import type { Past } from "../../../tools/history/past.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { defaultLimits } from "../../../tools/undelete/batches.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { readBounds, readChangeOptions } from "../changes/window.ts";
import { wantsJson } from "../get/value-flags.ts";
import { viewOptions } from "../get/view-options.ts";
import { withPast } from "../history/past.ts";
import { readScope } from "../history/read-scope.ts";
import { isConfirmed, partialExitCode } from "../undelete/run.ts";
import { ManifestDirectory } from "./manifest-directory.ts";
import { isPartial, outcomeText, printPlan, reportJson, type Result, windowFlags } from "./report.ts";
import { undoCommand } from "./undo-command.ts";

export async function runRevert(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const request = readScope(invocation, { isOptional: true });
  const bounds = readBounds(invocation);
  if (bounds.since === undefined) throw badArguments("revert needs --since");
  if (typeof bounds.since === "number" && !flags.bool("dry-run")) checkFixedStart(flags.text("since"), bounds.since);
  const optionsFor = readChangeOptions(invocation);
  const context = await openContext(invocation, { isQuiet: true });
  const { timeoutMs } = context;
  const client = await context.connect();
  const openCluster = (): Promise<ClusterHistory> => ClusterHistory.open(client, request.firstKey, timeoutMs);
  const plan = async (past: Past) => {
    const window = await resolveWindow(past, bounds);
    if (window.uncovered.length > 0) throw window.uncovered[0];
    const selection = optionsFor(await request.resolve(past, [window.until, window.since]));
    using changes = await ChangeSet.read(past, window, selection);
    const hasBackup = past.archive !== undefined;
    // Later values than those of --since would be a wrong result, not a partial one.
    const gap = changes.gaps.find(({ after, isCompared }) => after === window.since && !isCompared);
    if (gap !== undefined) {
      const cause = hasBackup ? "are not in the backup" : "are compacted; name a backup with --from";
      throw new Error(`the earlier values are unknown: revisions ${gap.after + 1n} to ${gap.until} ${cause}`);
    }
    const options = revertOptions(flags, selection, timeoutMs);
    const revert = await prepareRevert(client, { changes, past, window }, options);
    return { report: { changes, window, revert, hasBackup, doubts: past.doubts }, options };
  };
  const { report, options } = await retryIfCompacted(() =>
    withPast(invocation, { range: request.range, openCluster }, plan),
  );

  const { revert } = report;
  const isJson = wantsJson(flags);
  const diffs = flags.bool("diff") ? viewOptions(flags) : undefined;
  if (!isJson) printPlan(terminal.output, report, diffs);
  const hasWork = revert.steps.length > 0 || (revert.undelete?.plan.restored.length ?? 0) > 0;
  const shouldWrite = hasWork && !flags.bool("dry-run");
  let result: Result | undefined;
  if (shouldWrite && (flags.bool("yes") || (!isJson && (await isConfirmed(terminal, "Revert these keys?"))))) {
    terminal.flush();
    using directory = new ManifestDirectory(revert.steps);
    const onDone = (steps: number): void => terminal.progress?.show(steps, revert.steps.length);
    const outcome = await carryOutRevert(client, revert, options, { isStale: !flags.bool("yes"), onDone });
    terminal.progress?.show(0, 0);
    const undo = undoCommand({ invocation, context, scope: options.scope }, revert, outcome);
    result = { outcome, undo, ...directory.write(outcome.requests.values()) };
    if (!isJson) terminal.output.write(outcomeText(report, result));
  }
  if (isJson) terminal.output.write(`${jsonText(reportJson(report, result, diffs))}\n`);
  if (shouldWrite && result === undefined)
    throw new Error("not confirmed, and nothing was changed; --yes confirms without asking");
  if (result?.outcome.failure !== undefined) {
    const { failure, done } = result.outcome;
    const advice = `repeat the command with ${windowFlags(report.window)} to revert the rest`;
    const progress = `reverted ${done.size} of ${counted(revert.steps.length, "key")}`;
    throw new Error(`${messageOf(failure)}; ${progress}; ${advice}`, { cause: failure });
  }
  if (isPartial(report, result)) throw new CommandFailure(partialExitCode, undefined);
}

/** A repetition would start later, and give the keys the values that the first run has reverted. */
function checkFixedStart(text: string, timeMs: number): void {
  if (!isRelativeTime(text)) return;
  const fixed = new Date(Math.min(timeMs, Date.now())).toISOString();
  throw badArguments(
    `a relative --since needs --dry-run, because a repetition could undo the revert; give --since ${fixed}`,
  );
}

function revertOptions(flags: FlagSet, { scope, manager, decryptor }: ChangeOptions, timeoutMs: number): RevertOptions {
  const [overwrites, detachLeases] = [flags.bool("overwrite"), flags.bool("detach-leases")];
  return {
    scope: { ...scope, decryptor },
    manager,
    overwrites,
    detachLeases,
    keepUids: false,
    limits: defaultLimits,
    timeoutMs,
    random: new NodeRandom(),
  };
}
