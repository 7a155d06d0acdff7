/**
 * Compares a learner's HashKV with a voter's. A learner serves no linearizable read and may lag by any amount, so each
 * attempt picks a revision that both members have. Two hashes count only with the same revision and compact revision.
 */
import { ClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { probeKey } from "../../wire/diagnostic-header.ts";
import { reasons } from "../../wire/errors.ts";
import { type Connections, isDenied } from "./connections.ts";
import { hashAll, type MemberHash, pause, type Replica } from "./member-hashes.ts";
import { printableError } from "./text.ts";

/** Each attempt may read the whole database of the voter. */
const attemptsMax = 6;
/** Pauses granted to a learner to apply what the voter has applied, compactions included. */
const catchUpPausesMax = 6;

type Outcome =
  | { readonly outcome: "equal"; readonly revision: number }
  | { readonly outcome: "different"; readonly hashes: readonly MemberHash[] }
  | { readonly outcome: "unknown"; readonly reason: string };

export type LearnerComparison = Outcome & { readonly id: string; readonly name: string };

const compacting: Outcome = {
  outcome: "unknown",
  reason: "a compaction is in progress, or the learner lags behind one",
};

export async function compareLearner(connections: Connections, voter: Replica, learner: Replica): Promise<Outcome> {
  let last = compacting;
  let hasDiffered = false;
  try {
    await waitForLearner(connections, voter, learner);
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      if (attempt > 0) await pause(connections);
      const found = await compareOnce(connections, [voter, learner]);
      // While a compaction runs, upstream's hash of one revision can change. A real difference is found again.
      if (found.outcome === "equal" || (found.outcome === "different" && hasDiffered)) return found;
      if (found.outcome === "different") hasDiffered = true;
      else last = found;
    }
  } catch (error) {
    last = { outcome: "unknown", reason: reasonOf(error) };
  }
  return hasDiffered ? { outcome: "unknown", reason: "it differed once, which could not be confirmed" } : last;
}

async function waitForLearner(connections: Connections, voter: Replica, learner: Replica): Promise<void> {
  const appliedIndexOf = async ({ endpoint }: Replica): Promise<bigint> =>
    (await connections.call(endpoint, methods.status, {})).raftAppliedIndex;
  const target = await appliedIndexOf(voter);
  for (let pauses = 0; pauses < catchUpPausesMax && (await appliedIndexOf(learner)) < target; pauses++) {
    await pause(connections);
  }
}

/** @throws {ClientError} for a failure that a retry would repeat. */
async function compareOnce(connections: Connections, pair: readonly Replica[]): Promise<Outcome> {
  const statuses = await Promise.all(pair.map(({ endpoint }) => connections.call(endpoint, methods.status, {})));
  const revisions = statuses.map(({ header }) => Number(header?.revision ?? 0n));
  const common = Math.min(...revisions);
  // At the revision of a compaction, members return a cached hash that follows other rules. Revision 0 is always computed.
  const isCompacted = await isCompactedAt(connections, pair, common);
  if (isCompacted && revisions[0] !== revisions[1]) return compacting;
  const { hashes, errors } = await hashAll(connections, pair, isCompacted ? 0 : common);
  for (const error of errors) if (!hasMessage(error, reasons.compacted)) throw error;
  if (errors.length > 0) return compacting;
  const [one, other] = hashes;
  if (one.revision !== other.revision || one.compactRevision !== other.compactRevision) return compacting;
  if (one.hash === other.hash) return { outcome: "equal", revision: one.revision };
  const mayBeCached = !isCompacted && (await isCompactedAt(connections, pair, common));
  return mayBeCached ? compacting : { outcome: "different", hashes };
}

/** Whether the compact revision of any of the members is `revision` or later. */
async function isCompactedAt(
  connections: Connections,
  replicas: readonly Replica[],
  revision: number,
): Promise<boolean> {
  const request = { key: Buffer.from(probeKey), revision: BigInt(revision - 1), serializable: true, countOnly: true };
  try {
    await Promise.all(replicas.map(({ endpoint }) => connections.call(endpoint, methods.range, request)));
    return false;
  } catch (error) {
    if (hasMessage(error, reasons.compacted)) return true;
    throw error;
  }
}

function reasonOf(error: unknown): string {
  if (hasMessage(error, reasons.notSupportedForLearner)) return "upstream etcd serves no HashKV on a learner";
  return isDenied(error) ? "this needs root" : printableError(error);
}

function hasMessage(error: unknown, { message }: { readonly message: string }): boolean {
  return error instanceof ClientError && error.description === message;
}
