/** The steps of `quorate undelete`: choose a revision, plan, confirm, write. */
import { tmpdir } from "node:os";
import { counted } from "../../../base/counted.ts";
import { messageOf } from "../../../base/errors.ts";
import { parseUserTime } from "../../../base/user-time.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import { ClusterHistory, isCompacted } from "../../../tools/history/cluster-history.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { defaultLimits } from "../../../tools/undelete/batches.ts";
import type { Scope } from "../../../tools/history/scope.ts";
import { carryOut, propose, type Selection, selectKeys } from "../../../tools/undelete/undelete.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { temporaryFilesIn } from "../../shared/snapshot-database.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { wantsJson } from "../get/value-flags.ts";
import { withArchive } from "../history/archive.ts";
import { readScope } from "../history/read-scope.ts";
import { reportJson } from "./report-json.ts";
import { outcomeText, oversizedError, planText } from "./report.ts";

/** A compaction may remove the history while it is being read. */
const readAttemptsMax = 3;

export async function runUndelete(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const request = readScope(invocation, { isOptional: false });
  checkArguments(invocation);
  const { connect, timeoutMs } = await openContext(invocation, { isQuiet: true });
  const isJson = wantsJson(flags);
  const client = await connect();
  const scope = await request.resolve(await ClusterHistory.open(client, request.firstKey, timeoutMs));
  const selection = await select(invocation, scope, () => ClusterHistory.open(client, scope.range.key, timeoutMs));
  const options = {
    keepUids: flags.bool("keep-uids"),
    detachLeases: flags.bool("detach-leases"),
    limits: { ...defaultLimits, operations: Number(flags.integer("max-txn-ops")) },
    timeoutMs,
  };
  const proposal = await propose(client, selection, options);
  const { plan, choice } = proposal;
  if (!isJson) terminal.output.write(planText(proposal));
  const shouldWrite = plan.restored.length > 0 && !flags.bool("dry-run");
  if (!shouldWrite || !(flags.bool("yes") || (!isJson && (await isConfirmed(terminal))))) {
    if (isJson) terminal.output.write(`${jsonText(reportJson(proposal, undefined))}\n`);
    if (shouldWrite) throw new Error("not confirmed, and nothing was changed; --yes confirms without asking");
    return;
  }

  terminal.flush();
  const onWritten = (keys: number): void => terminal.progress?.show(keys, plan.restored.length);
  const outcome = await carryOut(client, proposal, options, { isStale: !flags.bool("yes"), onWritten });
  const { written, failure } = outcome;
  if (isJson) terminal.output.write(`${jsonText(reportJson(proposal, outcome))}\n`);
  else if (failure === undefined) terminal.output.write(outcomeText(proposal, outcome));
  const oversized = oversizedError(outcome);
  if (oversized !== undefined) throw new Error(oversized);
  if (failure === undefined) return;
  const progress = `${written.size} of ${counted(plan.restored.length, "key")}`;
  const advice = `repeat the command to restore the rest, with --rev ${choice.revision} if it selects another deletion`;
  throw new Error(`${messageOf(failure)}; restored ${progress}; ${advice}`, { cause: failure });
}

function checkArguments({ flags }: Invocation): void {
  if (flags.changed("time") && (flags.changed("rev") || !flags.changed("from"))) {
    throw badArguments("--time needs --from, because only a backup repository records times, and excludes --rev");
  }
  for (const name of ["rev", "max-txn-ops"]) {
    if (flags.changed(name) && flags.integer(name) === 0n) throw badArguments(`--${name} must be at least 1`);
  }
}

async function select(
  invocation: Invocation,
  scope: Scope,
  openCluster: () => Promise<ClusterHistory>,
): Promise<Selection> {
  const { flags } = invocation;
  const timeMs = timeOf(invocation);
  const space = { createFile: temporaryFilesIn(new NodeDisk(mute), [tmpdir()]) };
  for (let attempt = 1; ; attempt++) {
    const cluster = await openCluster();
    try {
      return await withArchive(
        invocation,
        async () => cluster,
        scope.range,
        async (archive) => {
          const history = timeMs === undefined ? undefined : await archive?.historyAtTime(timeMs);
          const revision = history?.newest ?? flags.integer("rev");
          const isOfArchive = flags.changed("timeline") || flags.changed("cluster-id");
          return selectKeys(
            scope,
            { cluster, archive, space: archive?.space ?? space },
            revision > 0n ? { revision, isOfArchive, history } : undefined,
          );
        },
      );
    } catch (error) {
      if (!isCompacted(error) || attempt === readAttemptsMax) throw error;
    }
  }
}

function timeOf({ flags, terminal }: Invocation): number | undefined {
  if (!flags.changed("time")) return undefined;
  try {
    const { ms, zone } = parseUserTime(flags.text("time"), Date.now());
    terminal.error.write(`--time is ${new Date(ms).toISOString()} (read in ${zone}).\n`);
    return ms;
  } catch (error) {
    throw badArguments(`--time: ${messageOf(error)}`);
  }
}

async function isConfirmed(terminal: Terminal): Promise<boolean> {
  terminal.output.write("\nRestore these keys? [y/N] ");
  terminal.flush();
  for await (const { text } of terminal.lines()) return /^y(es)?$/i.test(text.trim());
  terminal.output.write("\n");
  return false;
}
