/** The steps of `quorate undelete`: choose a revision, plan, confirm, write. */
import { counted } from "../../../base/counted.ts";
import { messageOf } from "../../../base/errors.ts";
import { NodeRandom } from "../../../platform/node/random.ts";
import { ClusterHistory, retryIfCompacted } from "../../../tools/history/cluster-history.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { defaultLimits } from "../../../tools/undelete/batches.ts";
import { type Selection, selectKeys } from "../../../tools/undelete/selection.ts";
import { carryOut, isComplete, type Outcome, type Proposal, propose } from "../../../tools/undelete/undelete.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure } from "../../shared/failure.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { wantsJson } from "../get/value-flags.ts";
import { decryptorOf } from "../get/view-options.ts";
import { timeOfFlag, withPast } from "../history/past.ts";
import { readScope, type ScopeRequest } from "../history/read-scope.ts";
import { reportJson } from "./report-json.ts";
import { outcomeText, partialText, planText } from "./report.ts";

export const partialExitCode = 3;

export async function runUndelete(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const request = readScope(invocation, { isOptional: false });
  checkArguments(invocation);
  const { connect, timeoutMs } = await openContext(invocation, { isQuiet: true });
  const isJson = wantsJson(flags);
  const client = await connect();
  const openCluster = (): Promise<ClusterHistory> => ClusterHistory.open(client, request.firstKey, timeoutMs);
  const selection = await select(invocation, request, openCluster);
  const options = {
    keepUids: flags.bool("keep-uids"),
    detachLeases: flags.bool("detach-leases"),
    limits: { ...defaultLimits, operations: Number(flags.integer("max-txn-ops")) },
    timeoutMs,
    random: new NodeRandom(),
  };
  const proposal = await propose(client, selection, options);
  const { plan, choice } = proposal;
  if (!isJson) terminal.output.write(planText(proposal));
  const shouldWrite = plan.restored.length > 0 && !flags.bool("dry-run");
  if (!shouldWrite || !(flags.bool("yes") || (!isJson && (await isConfirmed(terminal, "Restore these keys?"))))) {
    if (isJson) terminal.output.write(`${jsonText(reportJson(proposal, undefined))}\n`);
    if (shouldWrite) throw new Error("not confirmed, and nothing was changed; --yes confirms without asking");
    return checkComplete(proposal, undefined);
  }

  terminal.flush();
  const onWritten = (keys: number): void => terminal.progress?.show(keys, plan.restored.length);
  const outcome = await carryOut(client, proposal, options, { isStale: !flags.bool("yes"), onWritten });
  const { written, failure } = outcome;
  if (isJson) terminal.output.write(`${jsonText(reportJson(proposal, outcome))}\n`);
  else if (failure === undefined) terminal.output.write(outcomeText(proposal, outcome));
  if (failure === undefined) return checkComplete(proposal, outcome);
  const progress = `${written.size} of ${counted(plan.restored.length, "key")}`;
  const pin = choice.deletion === undefined ? `--rev ${choice.revision}` : `--deletion ${choice.deletion.began}`;
  const advice = `repeat the command to restore the rest, with ${pin} if it selects other keys`;
  throw new Error(`${messageOf(failure)}; restored ${progress}; ${advice}`, { cause: failure });
}

function checkComplete(proposal: Proposal, outcome: Outcome | undefined): void {
  if (!isComplete(proposal, outcome)) throw new CommandFailure(partialExitCode, partialText(proposal, outcome));
}

function checkArguments({ flags }: Invocation): void {
  if (["deletion", "rev", "time"].filter((name) => flags.changed(name)).length > 1)
    throw badArguments("--deletion, --rev and --time exclude each other");
  if (flags.changed("time") && !flags.changed("from"))
    throw badArguments("--time needs --from, because only a backup repository records times");
  for (const name of ["deletion", "rev", "max-txn-ops"]) {
    if (flags.changed(name) && flags.integer(name) === 0n) throw badArguments(`--${name} must be at least 1`);
  }
}

async function select(
  invocation: Invocation,
  request: ScopeRequest,
  openCluster: () => Promise<ClusterHistory>,
): Promise<Selection> {
  const { flags } = invocation;
  const decryptor = decryptorOf(flags);
  const timeMs = timeOfFlag(invocation, "time");
  const [revision, deletedAt] = ["rev", "deletion"].map((name) => flags.integer(name) || undefined);
  const moment = timeMs !== undefined ? { timeMs } : revision !== undefined ? { revision } : { deletedAt };
  return retryIfCompacted(() =>
    withPast(invocation, { range: request.range, openCluster }, async (past) => {
      const read = revision ?? (deletedAt && deletedAt - 1n);
      const scope = await request.resolve(past, read === undefined ? [] : [read]);
      return selectKeys({ ...scope, decryptor }, past, moment);
    }),
  );
}

export async function isConfirmed(terminal: Terminal, question: string): Promise<boolean> {
  terminal.output.write(`\n${question} [y/N] `);
  terminal.flush();
  for await (const { text } of terminal.lines()) return /^y(es)?$/i.test(text.trim());
  terminal.output.write("\n");
  return false;
}
