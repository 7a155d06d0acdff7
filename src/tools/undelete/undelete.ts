/** The steps of an undelete: plan, and write. `selection.ts` has the step before them. */
import type { Client } from "../../client/tools/client.ts";
import { ClusterHistory } from "../history/cluster-history.ts";
import { incompleteCodes, needsControllerRestart, type Warning, warningsOf } from "./advice.ts";
import { type Batches, makeBatches } from "./batches.ts";
import type { Candidate } from "./candidates.ts";
import { terminating } from "./choose-revision.ts";
import { type LiveState, readLiveState } from "./live-state.ts";
import { makePlan, type Plan, type Skipped } from "./plan.ts";
import type { Selection } from "./selection.ts";
import { type WriteOptions, Writer } from "./write.ts";

export interface Proposal extends Selection {
  readonly plan: Plan;
  readonly batches: Batches;
  readonly warnings: readonly Warning[];
  readonly needsRestart: boolean;
  readonly live: LiveState;
}

export interface Outcome {
  readonly written: ReadonlySet<Candidate>;
  /** Planned keys that could no longer be restored. */
  readonly skipped: readonly Skipped[];
  /** Why the writing stopped early. */
  readonly failure?: unknown;
}

export type UndeleteOptions = Omit<WriteOptions, "salt">;

/** Changes nothing. @throws {Error} if the namespace is terminating, or was at the chosen revision. */
export async function propose(client: Client, selection: Selection, options: UndeleteOptions): Promise<Proposal> {
  const live = await readLive(client, selection, options);
  checkNamespace(selection, live);
  const plan = makePlan(selection.candidates, live, writeOptions(selection, options));
  return {
    ...selection,
    plan,
    batches: makeBatches(plan, options.limits),
    warnings: warningsOf(plan, live, selection),
    needsRestart: needsControllerRestart(plan, selection),
    live,
  };
}

/** @param isStale - the cluster may have changed since the proposal, as while a prompt was waiting. */
export async function carryOut(
  client: Client,
  proposal: Proposal,
  options: UndeleteOptions,
  { isStale, onWritten }: { readonly isStale: boolean; readonly onWritten?: (keys: number) => void },
): Promise<Outcome> {
  const live = isStale ? await readLive(client, proposal, options) : proposal.live;
  const writer = new Writer(client, live, writeOptions(proposal, options), onWritten);
  const planned = new Set(proposal.plan.restored);
  // Existing keys are included because they identify the owners that an earlier run restored.
  const confirmed = proposal.candidates.filter(
    (each) => planned.has(each) || each.value === undefined || live.objects.has(each.key),
  );
  try {
    const skipped = (await writer.write(confirmed)).filter(({ candidate }) => planned.has(candidate));
    return { written: writer.written, skipped };
  } catch (failure) {
    return { written: writer.written, skipped: [], failure };
  }
}

/** The selected keys that the plan or its outcome leaves absent. */
export function missingKeys({ plan, scope }: Proposal, outcome: Outcome | undefined): Skipped[] {
  const isNamed = ({ candidate, reason }: Skipped): boolean =>
    reason !== "exists" && scope.keys?.has(candidate.key) === true;
  return [...plan.skipped, ...(outcome?.skipped ?? [])].filter((each) => each.isMissing || isNamed(each));
}

/** Whether everything that was selected is back, or would be. @param outcome - undefined if nothing was written. */
export function isComplete(proposal: Proposal, outcome: Outcome | undefined): boolean {
  const isInDoubt = proposal.warnings.some(({ code }) => incompleteCodes.has(code));
  return outcome?.failure === undefined && !isInDoubt && missingKeys(proposal, outcome).length === 0;
}

/** A dependent that is restored later still has its owner's old UID. */
function writeOptions({ salt, omitted, unknownDependents }: Selection, options: UndeleteOptions): WriteOptions {
  return { ...options, salt, keepUids: options.keepUids || omitted.length + unknownDependents.length > 0 };
}

async function readLive(client: Client, selection: Selection, { timeoutMs }: UndeleteOptions): Promise<LiveState> {
  const { scope, candidates, choice } = selection;
  const cluster = await ClusterHistory.open(client, scope.range.key, timeoutMs);
  return readLiveState({ candidates, revision: choice.revision }, scope, { client, cluster, timeoutMs });
}

function checkNamespace({ scope: { namespace }, choice, candidates }: Selection, live: LiveState): void {
  if (namespace === undefined) return;
  if (live.objects.get(namespace.key)?.isTerminating === true) throw terminating(namespace.name);
  if (candidates.some(({ key, facts }) => key === namespace.key && facts?.isTerminating === true)) {
    throw new Error(
      `namespace ${namespace.name} was already terminating at revision ${choice.revision}; choose an earlier one, or omit --rev`,
    );
  }
}
