/** The steps of an undelete: select the keys, plan, and write. */
import type { Client } from "../../client/tools/client.ts";
import { ClusterHistory } from "../history/cluster-history.ts";
import { needsControllerRestart, type Warning, warningsOf } from "./advice.ts";
import { type Batches, makeBatches } from "./batches.ts";
import { type Candidate, readCandidates } from "./candidates.ts";
import {
  type Choice,
  chooseRevision,
  type GivenRevision,
  givenRevision,
  type Sources,
  terminating,
} from "./choose-revision.ts";
import { type LiveState, readLiveState } from "./live-state.ts";
import { makePlan, type Plan, type Skipped } from "./plan.ts";
import type { Scope } from "../history/scope.ts";
import { type WriteOptions, Writer } from "./write.ts";

export interface Selection {
  readonly scope: Scope;
  readonly choice: Choice;
  readonly isFromRepository: boolean;
  readonly candidates: readonly Candidate[];
  /** Identifies the state of the cluster. */
  readonly salt: string;
}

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

/** @param given - undefined selects the latest deletion. @throws {Error} with advice. */
export async function selectKeys(
  scope: Scope,
  sources: Sources & { readonly cluster: ClusterHistory },
  given: GivenRevision | undefined,
): Promise<Selection> {
  const { cluster, archive } = sources;
  const choice = await (given === undefined ? chooseRevision(scope, sources) : givenRevision(scope, sources, given));
  const candidates = await readCandidates(scope, choice, sources);
  return {
    scope,
    choice: { ...choice, doubts: [...choice.doubts, ...(archive?.doubts ?? [])] },
    isFromRepository: choice.history !== cluster,
    candidates,
    salt: `${cluster.clusterId}/${cluster.newest}`,
  };
}

/** Changes nothing. @throws {Error} if the namespace is terminating, or was at the chosen revision. */
export async function propose(client: Client, selection: Selection, options: UndeleteOptions): Promise<Proposal> {
  const { scope, choice, candidates, salt } = selection;
  const live = await readLive(client, selection, options);
  checkNamespace(selection, live);
  const plan = makePlan(candidates, live, { ...options, salt });
  return {
    ...selection,
    plan,
    batches: makeBatches(plan, options.limits),
    warnings: warningsOf(plan, live, choice),
    needsRestart: needsControllerRestart(plan, scope),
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
  const writer = new Writer(client, live, { ...options, salt: proposal.salt }, onWritten);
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

async function readLive(client: Client, selection: Selection, { timeoutMs }: UndeleteOptions): Promise<LiveState> {
  const { scope, candidates } = selection;
  const cluster = await ClusterHistory.open(client, scope.range.key, timeoutMs);
  return readLiveState(candidates, scope, { client, cluster, timeoutMs });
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
