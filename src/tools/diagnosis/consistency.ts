/**
 * Compares the data of the members over their client ports. Neither lag nor concurrent writes can cause a difference:
 * revisions are compared after a linearizable read, and hashes at one revision and compact revision.
 */
import { ClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { formatId } from "../../membership/member.ts";
import { reasons } from "../../wire/errors.ts";
import { type Connections, isDenied } from "./connections.ts";
import type { MemberList } from "./member-lists.ts";
import type { SurveyedMember } from "./survey.ts";
import { listNames, printableError } from "./text.ts";

/** A concurrent compaction makes hashes incomparable. */
const attemptsMax = 3;
const pauseMs = 500;
/** A slow disk: 20 MB/s. */
const hashedBytesPerMs = 20_000;

export interface MemberHash {
  readonly name: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly hash: number;
}

export interface Consistency {
  /** The highest revision that a member reported before the linearizable reads. */
  readonly newest: { readonly name: string; readonly revision: number } | undefined;
  /** Members whose revision was lower after a linearizable read. */
  readonly behind: readonly { readonly name: string; readonly revision: number }[];
  /** Comparable hashes that are not all equal; empty if there are none. */
  readonly differing: readonly MemberHash[];
  /** IDs of the members whose hash was compared with a voter's and is equal. */
  readonly matching: readonly string[];
  /** Member lists that are not all equal; empty if there are none. */
  readonly memberLists: readonly MemberList[];
  /** Why some hashes were not compared. */
  readonly limitation: string | undefined;
}

type Comparison = Pick<Consistency, "differing" | "matching" | "limitation">;

interface Replica {
  readonly id: string;
  readonly isLearner: boolean;
  readonly name: string;
  readonly endpoint: string;
  readonly revision: number;
  readonly bytes: number;
  readonly hasLeader: boolean;
}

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
  if (voters.length === 0) return { newest: undefined, behind: [], differing: [], matching: [], limitation: omission };
  const newest = voters.reduce((one, other) => (other.revision > one.revision ? other : one));
  const current = await Promise.all(voters.map((voter) => afterLinearizableRead(connections, voter)));
  const behind = current.filter((voter) => voter !== undefined).filter(({ revision }) => revision < newest.revision);
  const latest = voters.map((voter, at) => current[at] ?? voter);
  const ofVoters: Comparison =
    voters.length > 1
      ? await compareHashes(connections, latest)
      : { differing: [], matching: [], limitation: undefined };
  // Each learner is compared separately, because it may lag or reject the request.
  const learners = ofVoters.differing.length > 0 ? [] : replicas.filter(({ isLearner }) => isLearner);
  const ofLearners = await Promise.all(learners.map((learner) => compareHashes(connections, [latest[0], learner])));
  return {
    newest,
    behind,
    differing: [ofVoters, ...ofLearners].find(({ differing }) => differing.length > 0)?.differing ?? [],
    matching: [
      ...ofVoters.matching,
      ...(voters.length === 1 ? ofLearners.flatMap(({ matching }) => matching) : []),
      ...learners.filter((_, at) => ofLearners[at].matching.length > 0).map(({ id }) => id),
    ],
    limitation: ofVoters.limitation ?? omission,
  };
}

/** Names the voters that reported no status, unless no member responded at all. */
function omissionOf(members: readonly SurveyedMember[]): string | undefined {
  const omitted = members.filter(({ isLearner, status }) => !isLearner && status === undefined);
  if (omitted.length === 0) return undefined;
  const names = listNames(omitted.map(({ name }) => name));
  if (omitted.some(({ error }) => isDenied(error))) return `The hashes of ${names} were not compared: this needs root.`;
  return omitted.length < members.length ? `The hashes of ${names} were not compared: no response.` : undefined;
}

/** Undefined without a quorum. A member checks permissions after the read index, so a denied read counts too. */
async function afterLinearizableRead(connections: Connections, voter: Replica): Promise<Replica | undefined> {
  if (!voter.hasLeader) return undefined;
  const read = connections.call(voter.endpoint, methods.range, { key: Buffer.from("health"), countOnly: true });
  if (!(await read.then(() => true, isDenied))) return undefined;
  const status = await connections.call(voter.endpoint, methods.status, {}).catch(() => undefined);
  return status?.header && { ...voter, revision: Number(status.header.revision) };
}

async function compareHashes(connections: Connections, replicas: readonly Replica[]): Promise<Comparison> {
  const pause = (): Promise<void> => new Promise((resolve) => void connections.access.clock.setTimer(resolve, pauseMs));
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
    if (errors.some((error) => isDenied(error) || isRejectedByLearner(error))) break;
    await pause();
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

/** Upstream etcd and earlier releases serve no HashKV on a learner. */
function isRejectedByLearner(error: unknown): boolean {
  return error instanceof ClientError && error.description === reasons.notSupportedForLearner.message;
}

/** @param revision - 0 is each member's current one. @returns also the lowest current revision. */
async function hashAll(connections: Connections, replicas: readonly Replica[], revision: number) {
  const errors: unknown[] = [];
  const current: number[] = [];
  const hashOf = async ({ id, name, endpoint, bytes }: Replica): Promise<MemberHash[]> => {
    const timeoutMs = connections.access.timeoutMs + Math.ceil(bytes / hashedBytesPerMs);
    try {
      const response = await connections.call(endpoint, methods.hashKv, { revision: BigInt(revision) }, { timeoutMs });
      // A load balancer or a proxy may have chosen another member.
      if (formatId(response.header?.memberId ?? 0n) !== id) throw new Error(`another member responded for ${name}`);
      const present = Number(response.header?.revision ?? 0n);
      current.push(present);
      const hashed = revision || Number(response.hashRevision) || present;
      return [{ name, revision: hashed, compactRevision: Number(response.compactRevision), hash: response.hash }];
    } catch (error) {
      errors.push(error);
      return [];
    }
  };
  const hashes = (await Promise.all(replicas.map(hashOf))).flat();
  return { hashes, errors, lowest: current.length > 0 ? Math.min(...current) : undefined };
}

function comparableGroups(hashes: readonly MemberHash[]): MemberHash[][] {
  const groups = new Map<string, MemberHash[]>();
  for (const hash of hashes) {
    const key = `${hash.revision} ${hash.compactRevision}`;
    groups.set(key, [...(groups.get(key) ?? []), hash]);
  }
  return [...groups.values()];
}
