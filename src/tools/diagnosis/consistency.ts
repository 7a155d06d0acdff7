/**
 * Compares the data of the members over their client ports. Neither lag nor concurrent writes can cause a difference:
 * revisions are compared after a linearizable read, and hashes at one revision and compact revision.
 */
import { methods } from "../../client/methods.ts";
import { type Connections, isDenied } from "./connections.ts";
import { compareLearner, type LearnerComparison } from "./learner-comparison.ts";
import { hashAll, type MemberHash, pause, type Replica } from "./member-hashes.ts";
import type { MemberList } from "./member-lists.ts";
import { probeQuorum } from "./quorum-probe.ts";
import type { SurveyedMember } from "./survey.ts";
import { listNames, printableError } from "./text.ts";

/** A concurrent compaction makes hashes incomparable. */
const attemptsMax = 3;

export interface Consistency {
  /** The highest revision that a member reported before the linearizable reads. */
  readonly newest: { readonly name: string; readonly revision: number } | undefined;
  /** Members whose revision was lower after a linearizable read. */
  readonly behind: readonly { readonly name: string; readonly revision: number }[];
  /** Comparable hashes that are not all equal; empty if there are none. */
  readonly differing: readonly MemberHash[];
  /** IDs of the members whose hash was compared with a voter's and is equal. */
  readonly matching: readonly string[];
  /** One result for each learner. {@link differing} and {@link matching} include them. */
  readonly learners: readonly LearnerComparison[];
  /** Member lists that are not all equal; empty if there are none. */
  readonly memberLists: readonly MemberList[];
  /** Why some voters' hashes were not compared. */
  readonly limitation: string | undefined;
}

type Comparison = Pick<Consistency, "differing" | "matching" | "limitation">;

export async function compareMembers(
  connections: Connections,
  members: readonly SurveyedMember[],
): Promise<Omit<Consistency, "memberLists">> {
  const replicas = members.flatMap(({ id, name, endpoint, status, isProxy }): Replica[] => {
    if (endpoint === undefined || status === undefined || isProxy === true) return [];
    const { isLearner, header, dbSize, leader } = status;
    const revision = Number(header?.revision ?? 0n);
    return [{ id, name, endpoint, isLearner, revision, bytes: Number(dbSize), hasLeader: leader !== 0n }];
  });
  const voters = replicas.filter(({ isLearner }) => !isLearner);
  const omission = omissionOf(members);
  if (voters.length === 0) {
    const learners = await compareLearners(connections, members, replicas, "no voter responds");
    return { newest: undefined, behind: [], differing: [], matching: [], learners, limitation: omission };
  }
  const newest = voters.reduce((one, other) => (other.revision > one.revision ? other : one));
  const current = await Promise.all(voters.map((voter) => afterLinearizableRead(connections, voter)));
  const behind = current.filter((voter) => voter !== undefined).filter(({ revision }) => revision < newest.revision);
  const latest = voters.map((voter, at) => current[at] ?? voter);
  const ofVoters: Comparison =
    voters.length > 1
      ? await compareHashes(connections, latest)
      : { differing: [], matching: [], limitation: undefined };
  const reference = current.find((voter) => voter !== undefined) ?? latest[0];
  const basis = ofVoters.differing.length > 0 ? "the voters' hashes differ" : reference;
  const learners = await compareLearners(connections, members, replicas, basis);
  const equal = learners.filter(({ outcome }) => outcome === "equal").map(({ id }) => id);
  return {
    newest,
    behind,
    differing: learners.find((learner) => learner.outcome === "different")?.hashes ?? ofVoters.differing,
    matching: [...ofVoters.matching, ...(voters.length === 1 && equal.length > 0 ? [reference.id] : []), ...equal],
    learners,
    limitation: ofVoters.limitation ?? omission,
  };
}

/** @param basis - the voter to compare with, or the reason why there is none. */
function compareLearners(
  connections: Connections,
  members: readonly SurveyedMember[],
  replicas: readonly Replica[],
  basis: Replica | string,
): Promise<LearnerComparison[]> {
  const compare = async ({ id, name, error }: SurveyedMember): Promise<LearnerComparison> => {
    const learner = replicas.find((replica) => replica.id === id);
    if (learner === undefined)
      return { id, name, outcome: "unknown", reason: isDenied(error) ? "this needs root" : "no response" };
    if (typeof basis === "string") return { id, name, outcome: "unknown", reason: basis };
    return { id, name, ...(await compareLearner(connections, basis, learner)) };
  };
  return Promise.all(members.filter(({ isLearner }) => isLearner).map(compare));
}

/** Names the voters that reported no status, unless no member responded at all. */
function omissionOf(members: readonly SurveyedMember[]): string | undefined {
  const omitted = members.filter(({ isLearner, status }) => !isLearner && status === undefined);
  if (omitted.length === 0) return undefined;
  const names = listNames(omitted.map(({ name }) => name));
  if (omitted.some(({ error }) => isDenied(error))) return `The hashes of ${names} were not compared: this needs root.`;
  return omitted.length < members.length ? `The hashes of ${names} were not compared: no response.` : undefined;
}

/** Undefined without a quorum. */
async function afterLinearizableRead(connections: Connections, voter: Replica): Promise<Replica | undefined> {
  if (!voter.hasLeader || !(await probeQuorum(connections, voter.endpoint, "health"))) return undefined;
  const status = await connections.call(voter.endpoint, methods.status, {}).catch(() => undefined);
  return status?.header && { ...voter, revision: Number(status.header.revision) };
}

async function compareHashes(connections: Connections, replicas: readonly Replica[]): Promise<Comparison> {
  const revisions = new Set(replicas.map((replica) => replica.revision));
  // At the revision of a compaction some members return a cached hash. The current revision, 0, is always computed.
  let revision = revisions.size === 1 ? 0 : Math.min(...revisions);
  let reason = "";
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { hashes, errors, lowest } = await hashAll(connections, replicas, revision);
    const groups = comparableGroups(hashes);
    const differing = groups.find((group) => group.some(({ hash }) => hash !== group[0].hash));
    if (differing === undefined && groups.length === 1 && errors.length === 0)
      return { differing: [], matching: replicas.map(({ id }) => id), limitation: undefined };
    reason = errors.length > 0 ? printableError(errors[0]) : "their compact revisions differ";
    if (errors.some(isDenied)) break;
    await pause(connections);
    if (differing !== undefined) {
      // While a compaction runs, upstream's hash of one revision can change. A real difference stays the same.
      const again = await hashAll(connections, replicas, revision);
      const repeated = new Set(again.hashes.map((hash) => JSON.stringify(hash)));
      if (differing.every((hash) => repeated.has(JSON.stringify(hash))))
        return { differing, matching: [], limitation: undefined };
      reason = "a compaction is in progress";
    }
    revision = revision === 0 ? (lowest ?? 0) : 0;
  }
  return { differing: [], matching: [], limitation: `The hashes of some members were not compared: ${reason}.` };
}

function comparableGroups(hashes: readonly MemberHash[]): MemberHash[][] {
  const groups = new Map<string, MemberHash[]>();
  for (const hash of hashes) {
    const key = `${hash.revision} ${hash.compactRevision}`;
    groups.set(key, [...(groups.get(key) ?? []), hash]);
  }
  return [...groups.values()];
}
