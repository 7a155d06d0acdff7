/** Compares the hashes of the voters and learners, and describes how far each was compared. */
import { ClientTarget } from "../../hashes/client-target.ts";
import { HashCollector, hasReason, ScanOmitted } from "../../hashes/collector.ts";
import { compareMembers } from "../../hashes/compare-members.ts";
import { type Comparison, decisive } from "../../hashes/comparison.ts";
import { formatId } from "../../membership/member.ts";
import { databaseScanMs } from "../../peer/limits.ts";
import { sleep } from "../../platform/sleep.ts";
import { type Connections, isDenied } from "./connections.ts";
import type { SurveyedMember } from "./survey.ts";
import { listNames, printableError } from "./text.ts";

/** Granted to a learner to apply what a voter has applied. It serves no linearizable read. */
const catchUp = { pauseMs: 500, pausesMax: 6 };
const scanAdvice = "`quorate doctor --scan-upstream`, which blocks the writes of each upstream member in turn";

export interface MemberHash {
  readonly id: string;
  readonly name: string;
  readonly revision: number;
  readonly hash: number;
}

type Outcome =
  | { readonly outcome: "equal"; readonly revision: number }
  | { readonly outcome: "different"; readonly hashes: readonly MemberHash[] }
  | { readonly outcome: "unknown"; readonly reason: string };

export type LearnerComparison = Outcome & { readonly id: string; readonly name: string };

export interface HashFindings {
  /** Comparable hashes that are not all equal; empty if there are none. */
  readonly differing: readonly MemberHash[];
  /** IDs of the members whose hash was compared with a voter's and is equal. */
  readonly matching: readonly string[];
  /** One result for each learner. {@link differing} and {@link matching} include them. */
  readonly learners: readonly LearnerComparison[];
  /** The revision up to which all responding voters were compared. */
  readonly comparedRevision: number | undefined;
  /** Large upstream members did not hash their current data. */
  readonly omitsScans?: boolean;
  /** Why the current data of some voters was not compared. */
  readonly limitation: string | undefined;
}

export async function compareHashes(
  connections: Connections,
  members: readonly SurveyedMember[],
  scansUpstream: boolean,
): Promise<HashFindings> {
  const collector = new HashCollector(connections.access.clock);
  const voters = members.filter(({ isLearner }) => !isLearner).flatMap((member) => targetOf(connections, member) ?? []);
  const mayScan = scansUpstream || voters.some(({ hasCorruptAlarm }) => hasCorruptAlarm);
  const candidates = await Promise.all(
    members.filter(({ isLearner }) => isLearner).map((member) => prepareLearner(connections, member, voters.at(0))),
  );
  const caughtUp = candidates.flatMap((learner) => ("target" in learner && learner.isCaughtUp ? learner.target : []));
  const comparisons = await compareMembers(collector, [...voters, ...caughtUp], { mayScan });
  const ofVoters = decisive(comparisons.map((found) => found.among(voters)));
  const isComplete = voters.length > 0 && ofVoters.hashes.size === voters.length;
  const judge = async (learner: (typeof candidates)[number]): Promise<Outcome> => {
    if ("reason" in learner) return { outcome: "unknown", reason: learner.reason };
    if (ofVoters.differs) return { outcome: "unknown", reason: "the voters' hashes differ" };
    // A lagging learner would lower the revision at which the voters are compared.
    const pair = [voters.find(({ isLeader }) => !isLeader) ?? voters[0], learner.target];
    const found = learner.isCaughtUp ? comparisons : await compareMembers(collector, pair, { mayScan });
    return outcomeOf(learner.target, voters, found);
  };
  const learners = await Promise.all(
    candidates.map(async (one) => ({ id: one.id, name: one.name, ...(await judge(one)) })),
  );
  const limitations = [
    voters.length > 1 ? limitationOf(voters, ofVoters, comparisons[0]) : [],
    omissionOf(members) ?? [],
  ];
  return {
    differing:
      learners.find((learner) => learner.outcome === "different")?.hashes ??
      (ofVoters.differs ? hashesOf(ofVoters, voters) : []),
    matching: [
      ...(isComplete && !ofVoters.differs ? voters.map(({ id }) => formatId(id)) : []),
      ...learners.filter(({ outcome }) => outcome === "equal").map(({ id }) => id),
    ],
    learners,
    omitsScans: comparisons[0].absent("omitted").length > 0,
    comparedRevision: voters.length > 1 && isComplete ? ofVoters.revision : undefined,
    limitation: limitations.flat().join(" ") || undefined,
  };
}

function targetOf(
  connections: Connections,
  { name, endpoint, status, isProxy }: SurveyedMember,
): ClientTarget | undefined {
  if (endpoint === undefined || status === undefined || isProxy === true) return undefined;
  const { access } = connections;
  return new ClientTarget({
    name,
    status,
    call: (method, fields, options) => connections.call(endpoint, method, fields, options),
    scrape: async () => (await access.httpGet(endpoint, "/metrics")).body,
    requestTimeoutMs: access.timeoutMs,
    hashTimeoutMs: access.timeoutMs + databaseScanMs(Number(status.dbSize)),
  });
}

async function prepareLearner(
  connections: Connections,
  member: SurveyedMember,
  voter: ClientTarget | undefined,
): Promise<
  SurveyedMember & ({ readonly reason: string } | { readonly target: ClientTarget; readonly isCaughtUp: boolean })
> {
  const target = targetOf(connections, member);
  if (target === undefined) return { ...member, reason: isDenied(member.error) ? "this needs root" : "no response" };
  if (voter === undefined) return { ...member, reason: "no voter responds" };
  try {
    if (await target.isUpstream()) return { ...member, reason: "upstream etcd serves no HashKV on a learner" };
    const { raftAppliedIndex } = await voter.status();
    for (let pauses = 0; ; pauses++) {
      const isCaughtUp = (await target.status()).raftAppliedIndex >= raftAppliedIndex;
      if (isCaughtUp || pauses === catchUp.pausesMax) return { ...member, target, isCaughtUp };
      await sleep(connections.access.clock, catchUp.pauseMs);
    }
  } catch (error) {
    return { ...member, reason: reasonOf(error) };
  }
}

function outcomeOf(
  learner: ClientTarget,
  voters: readonly ClientTarget[],
  comparisons: readonly Comparison[],
): Outcome {
  for (const found of comparisons) {
    const voter = voters.find(({ id }) => found.hashes.has(id));
    if (voter === undefined || !found.hashes.has(learner.id)) continue;
    return found.among([voter, learner]).differs
      ? { outcome: "different", hashes: hashesOf(found, [voter, learner]) }
      : { outcome: "equal", revision: found.revision };
  }
  return { outcome: "unknown", reason: absenceOf([learner], comparisons[0]) };
}

function limitationOf(voters: readonly ClientTarget[], found: Comparison, current: Comparison): string[] {
  const isCompared = found.hashes.size > 1;
  const missing = voters.filter(({ id }) => !isCompared || !found.hashes.has(id));
  if (missing.length === 0)
    return found.isCached
      ? [
          `Upstream members were compared by the hashes of the compaction at revision ${found.revision}. To compare the current data, run ${scanAdvice}.`,
        ]
      : [];
  const names = (members: readonly ClientTarget[]): string => listNames(members.map(({ name }) => name));
  const compared = names(voters.filter((voter) => !missing.includes(voter)));
  return [
    ...(!isCompared ? [] : [`The hashes of ${compared} were compared up to revision ${found.revision}.`]),
    `The hashes of ${names(missing)} were not compared: ${absenceOf(missing, current)}.`,
  ];
}

/** Names the voters that reported no status, unless no member responded at all. */
function omissionOf(members: readonly SurveyedMember[]): string | undefined {
  const omitted = members.filter(({ isLearner, status }) => !isLearner && status === undefined);
  if (omitted.length === 0) return undefined;
  const names = listNames(omitted.map(({ name }) => name));
  if (omitted.some(({ error }) => isDenied(error))) return `The hashes of ${names} were not compared: this needs root.`;
  return omitted.length < members.length ? `The hashes of ${names} were not compared: no response.` : undefined;
}

/** Why these members, or else the members to compare them with, have no hash. */
function absenceOf(members: readonly ClientTarget[], { missing }: Comparison): string {
  const absence = [...members.flatMap(({ id }) => missing.get(id) ?? []), ...missing.values()].at(0);
  return absence === undefined ? "no response" : reasonOf(absence.error);
}

function reasonOf(error: unknown): string {
  if (error instanceof ScanOmitted)
    return `a cached hash needs a compaction since the member started, and /metrics on its client URL. To compare now, run ${scanAdvice}`;
  if (error === undefined || hasReason(error, "compacted") || hasReason(error, "futureRevision"))
    return "a compaction is in progress, or a member lags behind one";
  return isDenied(error) ? "this needs root" : printableError(error);
}

function hashesOf({ hashes, revision }: Comparison, members: readonly ClientTarget[]): MemberHash[] {
  return members.flatMap(({ id, name }) => {
    const hash = hashes.get(id);
    return hash === undefined ? [] : { id: formatId(id), name, revision, hash };
  });
}
