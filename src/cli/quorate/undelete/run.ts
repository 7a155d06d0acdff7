/** The steps of `quorate undelete`: choose a revision, plan, confirm, write. */
import { messageOf } from "../../../base/errors.ts";
import { parseUserTime } from "../../../base/user-time.ts";
import type { Client } from "../../../client/tools/client.ts";
import { ClusterHistory, isCompacted } from "../../../tools/history/cluster-history.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { normalizeEtcdPrefix } from "../../../tools/kubernetes/registry-key.ts";
import { needsControllerRestart, warningsOf } from "../../../tools/undelete/advice.ts";
import { defaultLimits, makeBatches } from "../../../tools/undelete/batches.ts";
import { type Candidate, readCandidates } from "../../../tools/undelete/candidates.ts";
import { type Choice, chooseRevision, givenRevision, terminating } from "../../../tools/undelete/choose-revision.ts";
import { type LiveState, readLiveState } from "../../../tools/undelete/live-state.ts";
import { makePlan } from "../../../tools/undelete/plan.ts";
import {
  etcdPrefixAbove,
  findEtcdPrefix,
  keyText,
  namespaceScope,
  prefixScope,
  type Scope,
} from "../../../tools/undelete/scope.ts";
import { Writer } from "../../../tools/undelete/write.ts";
import { openContext } from "../../etcdctl/connect.ts";
import { bytesOf } from "../../shared/argument-bytes.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { counted, wantsJson } from "../get/value-flags.ts";
import { withArchive } from "../history/archive.ts";
import { reportJson } from "./report-json.ts";
import { outcomeText, planText, type Report } from "./report.ts";

/** A compaction may remove the history while it is being read. */
const readAttemptsMax = 3;

export async function runUndelete(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  checkArguments(invocation);
  const { connect, timeoutMs } = await openContext(invocation, { isQuiet: true });
  const isJson = wantsJson(flags);
  const client = await connect();
  const scope = await scopeOf(invocation, client, timeoutMs);
  const openCluster = (): Promise<ClusterHistory> => ClusterHistory.open(client, scope.range.key, timeoutMs);
  const { cluster, choice, candidates } = await readFromHistory(invocation, scope, openCluster);
  const readLive = async (): Promise<LiveState> =>
    readLiveState(candidates, scope.etcdPrefix, { client, cluster: await openCluster(), timeoutMs });
  let live = await readLive();
  checkNamespace(scope, choice, candidates, live);

  const limits = { ...defaultLimits, operations: Number(flags.integer("max-txn-ops")) };
  const salt = `${cluster.clusterId}/${cluster.newest}`;
  const options = {
    keepUids: flags.bool("keep-uids"),
    detachLeases: flags.bool("detach-leases"),
    salt,
    limits,
    timeoutMs,
  };
  const plan = makePlan(candidates, live, options);
  const report: Report = {
    scope,
    choice,
    isFromRepository: choice.history !== cluster,
    plan,
    batches: makeBatches(plan, limits),
    warnings: warningsOf(plan, live, choice),
    needsRestart: needsControllerRestart(plan, scope),
  };
  if (!isJson) terminal.output.write(planText(report));
  const shouldWrite = plan.restored.length > 0 && !flags.bool("dry-run");
  if (!shouldWrite || !(flags.bool("yes") || (!isJson && (await isConfirmed(terminal))))) {
    if (isJson) terminal.output.write(`${jsonText(reportJson(report, undefined))}\n`);
    if (shouldWrite) throw new Error("not confirmed, and nothing was changed; --yes confirms without asking");
    return;
  }

  // The cluster may have changed while the prompt was waiting.
  if (!flags.bool("yes")) live = await readLive();
  const writer = new Writer(client, live, options);
  const planned = new Set(plan.restored);
  // Existing keys are included because they identify the owners that an earlier run restored.
  const confirmed = candidates.filter(
    (each) => planned.has(each) || each.value === undefined || live.objects.has(each.key),
  );
  terminal.flush();
  try {
    const skipped = (await writer.write(confirmed)).filter(({ candidate }) => planned.has(candidate));
    const outcome = { written: writer.written, skipped };
    terminal.output.write(isJson ? `${jsonText(reportJson(report, outcome))}\n` : outcomeText(report, outcome));
  } catch (error) {
    const outcome = { written: writer.written, skipped: [], error: messageOf(error) };
    if (isJson) terminal.output.write(`${jsonText(reportJson(report, outcome))}\n`);
    const progress = `${writer.written.size} of ${counted(planned.size, "key")}`;
    const advice = `repeat the command with --rev ${choice.revision} to restore the rest`;
    throw new Error(`${outcome.error}; restored ${progress}; ${advice}`, { cause: error });
  }
}

function checkArguments({ args, flags }: Invocation): void {
  const hasNamespace = flags.changed("namespace");
  if (args.length !== (hasNamespace ? 0 : 1) || args[0] === "") {
    throw badArguments("undelete takes either one key prefix or --namespace");
  }
  if (hasNamespace && !/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(flags.text("namespace"))) {
    throw badArguments(
      `${jsonText(flags.text("namespace"))} is not the name of a namespace: use lowercase letters, digits and "-"`,
    );
  }
  if (flags.changed("time") && (flags.changed("rev") || !flags.changed("from"))) {
    throw badArguments("--time needs --from, because only a backup repository records times, and excludes --rev");
  }
  for (const name of ["rev", "max-txn-ops"]) {
    if (flags.changed(name) && flags.integer(name) === 0n) throw badArguments(`--${name} must be at least 1`);
  }
}

async function scopeOf({ args, flags }: Invocation, client: Client, timeoutMs: number): Promise<Scope> {
  const given = flags.changed("etcd-prefix")
    ? normalizeEtcdPrefix(keyText(bytesOf(flags.text("etcd-prefix"))))
    : undefined;
  if (args.length === 0)
    return namespaceScope(flags.text("namespace"), given ?? (await findEtcdPrefix(client, timeoutMs)));
  const prefix = bytesOf(args[0]);
  return prefixScope(prefix, given ?? (await etcdPrefixAbove(client, prefix, timeoutMs)));
}

async function readFromHistory(
  invocation: Invocation,
  scope: Scope,
  openCluster: () => Promise<ClusterHistory>,
): Promise<{ cluster: ClusterHistory; choice: Choice; candidates: Candidate[] }> {
  const { flags } = invocation;
  const timeMs = timeOf(invocation);
  for (let attempt = 1; ; attempt++) {
    const cluster = await openCluster();
    try {
      return await withArchive(invocation, cluster.clusterId, async (archive) => {
        const revision = timeMs === undefined ? flags.integer("rev") : ((await archive?.revisionAt(timeMs)) ?? 0n);
        const choice = await (revision > 0n
          ? givenRevision(revision, cluster, archive)
          : chooseRevision(scope, cluster, archive));
        return { cluster, choice, candidates: await readCandidates(scope, choice.history, choice.revision, cluster) };
      });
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

function checkNamespace(
  { namespace }: Scope,
  { revision }: Choice,
  candidates: readonly Candidate[],
  live: LiveState,
): void {
  if (namespace === undefined) return;
  if (live.objects.get(namespace.key)?.isTerminating === true) throw terminating(namespace.name);
  if (candidates.some(({ key, facts }) => key === namespace.key && facts?.isTerminating === true)) {
    throw new Error(
      `namespace ${namespace.name} was already terminating at revision ${revision}; choose an earlier one, or omit --rev`,
    );
  }
}

async function isConfirmed(terminal: Terminal): Promise<boolean> {
  terminal.output.write("\nRestore these keys? [y/N] ");
  terminal.flush();
  for await (const { text } of terminal.lines()) return /^y(es)?$/i.test(text.trim());
  terminal.output.write("\n");
  return false;
}
