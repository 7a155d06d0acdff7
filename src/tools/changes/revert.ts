/** The steps of a revert: plan, write to etcd, and prepare the requests to the API server. */
import { methods } from "../../client/methods.ts";
import type { Client } from "../../client/tools/client.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ClusterHistory } from "../history/cluster-history.ts";
import type { Past } from "../history/past.ts";
import { keyText } from "../history/scope.ts";
import { selectVersions } from "../undelete/selection.ts";
import { carryOut, type Outcome, type Proposal, propose, type UndeleteOptions } from "../undelete/undelete.ts";
import { type ApiRequest, apiRequestFor } from "./api-request.ts";
import type { ChangeSet } from "./change-set.ts";
import { readKeys } from "./collect-versions.ts";
import {
  findRecreated,
  isUnchanged,
  type PlanOptions,
  planRevert,
  type RevertPlan,
  type Skipped,
  type Step,
} from "./revert-plan.ts";
import { swapKeys } from "./swap-keys.ts";
import { Version } from "./version.ts";
import type { Window } from "./window.ts";

export type RevertOptions = PlanOptions & UndeleteOptions;

export interface Revert extends RevertPlan {
  /** Undelete's plan for the deleted keys. `steps` has only those that it restores. */
  readonly undelete: Proposal | undefined;
  /** The revision of the live versions. */
  readonly revision: bigint;
}

export interface RevertOutcome {
  /** The steps that were carried out in etcd. */
  readonly done: ReadonlySet<Step>;
  readonly requests: ReadonlyMap<Step, ApiRequest>;
  /** Planned keys that could no longer be reverted. */
  readonly skipped: readonly Skipped[];
  readonly undelete: Outcome | undefined;
  /** After the writes; undefined after a failure. */
  readonly revision: bigint | undefined;
  /** Why the writing stopped early. */
  readonly failure?: unknown;
}

/** Changes nothing. */
export async function prepareRevert(
  client: Client,
  { changes, past, window }: { readonly changes: ChangeSet; readonly past: Past; readonly window: Window },
  options: RevertOptions,
): Promise<Revert> {
  const { scope, timeoutMs } = options;
  const cluster = await ClusterHistory.open(client, scope.range.key, timeoutMs);
  const plan = await planRevert(
    changes,
    {
      cluster,
      isLeaseAlive: async (ID) => (await client.call(methods.leaseTimeToLive, { ID }, { timeoutMs })).TTL > 0n,
      findRecreated: (keys) => findRecreated(past, window.until, keys),
    },
    options,
  );
  const deleted = [
    ...plan.steps.flatMap(({ action, target }) => (action === "undelete" && target) || []),
    ...plan.companions,
  ];
  if (deleted.length === 0) return { ...plan, undelete: undefined, revision: cluster.newest };
  const selection = selectVersions(scope, past, window.since, deleted);
  const undelete = await propose(client, selection, options);
  const restored = new Set(undelete.plan.restored.map(({ key }) => key));
  const steps = plan.steps.filter(({ action, change }) => action !== "undelete" || restored.has(change.key));
  const skipped = [...plan.skipped, ...createdMeanwhile(plan.steps, undelete.plan)];
  return { ...plan, steps, skipped, undelete, revision: cluster.newest };
}

/**
 * Deleted objects come back first, because the earlier versions of other objects may refer to them.
 *
 * @param isStale - the cluster may have changed since the plan, as while a prompt was waiting.
 */
export async function carryOutRevert(
  client: Client,
  { steps, undelete: proposal }: Revert,
  options: RevertOptions,
  { isStale, onDone }: { readonly isStale: boolean; readonly onDone: (steps: number) => void },
): Promise<RevertOutcome> {
  const done = new Set<Step>();
  const requests = new Map<Step, ApiRequest>();
  const skipped: Skipped[] = [];
  const stepsOf = (...actions: Step["action"][]): Step[] => steps.filter(({ action }) => actions.includes(action));
  const undelete = proposal && (await carryOut(client, proposal, options, { isStale, onWritten: onDone }));
  const written = new Set(undelete?.written.values().map(({ key }) => key));
  for (const step of stepsOf("undelete")) if (written.has(step.change.key)) done.add(step);
  if (undelete !== undefined) skipped.push(...createdMeanwhile(steps, undelete));
  const outcome = { done, requests, skipped, undelete, revision: undefined };
  if (undelete?.failure !== undefined) return { ...outcome, failure: undelete.failure };
  try {
    await swapKeys(client, stepsOf("put", "delete"), {
      ...options,
      onResult(step, reason) {
        if (reason === undefined) onDone(done.add(step).size);
        else skipped.push({ change: step.change, reason });
      },
    });
    // A status may have been written since the plan, so the requests get the newest `resourceVersion` of the same content.
    const objects = new Map(stepsOf("replace", "remove").map((step) => [step.change.key, step]));
    const cluster = await ClusterHistory.open(client, options.scope.range.key, options.timeoutMs);
    const present = new Map<string, KeyValue>();
    for await (const kv of readKeys(cluster, objects, cluster.newest)) present.set(keyText(kv.key), kv);
    for (const [key, step] of objects) {
      const [target, planned, live] = [step.target, step.live, present.get(key)].map(
        (kv) => kv && new Version(kv, options.scope),
      );
      if (live !== undefined && isUnchanged(planned, live))
        requests.set(step, apiRequestFor(target, live, options.scope));
      else skipped.push({ change: step.change, reason: "changed-since-plan" });
    }
    return { ...outcome, revision: cluster.newest };
  } catch (failure) {
    return { ...outcome, requests: new Map(), failure };
  }
}

/** Undelete is content with a key that exists again, but it need not have its earlier value. */
function createdMeanwhile(steps: readonly Step[], { skipped }: Pick<Outcome, "skipped">): Skipped[] {
  const existing = new Set(skipped.flatMap(({ candidate, reason }) => (reason === "exists" ? candidate.key : [])));
  const affected = steps.filter(({ action, change }) => action === "undelete" && existing.has(change.key));
  return affected.map(({ change }) => ({ change, reason: "changed-since-plan" }));
}
