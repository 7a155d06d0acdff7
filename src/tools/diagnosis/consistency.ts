/**
 * Compares the data of the voters over their client ports. Neither lag nor concurrent writes can cause a difference:
 * revisions are compared after a linearizable read, and hashes at one revision and compact revision.
 */
import { methods } from "../../client/methods.ts";
import { type Connections, isDenied } from "./connections.ts";
import type { MemberList } from "./member-lists.ts";
import type { SurveyedMember } from "./survey.ts";
import { printableError } from "./text.ts";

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
  /** Member lists that are not all equal; empty if there are none. */
  readonly memberLists: readonly MemberList[];
  /** Why some hashes were not compared. */
  readonly limitation: string | undefined;
}

interface Voter {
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
  const voters = members.flatMap(({ name, endpoint, status }): Voter[] => {
    if (endpoint === undefined || status === undefined || status.isLearner) return [];
    const revision = Number(status.header?.revision ?? 0n);
    return [{ name, endpoint, revision, bytes: Number(status.dbSize), hasLeader: status.leader !== 0n }];
  });
  if (voters.length < 2) return { newest: undefined, behind: [], differing: [], limitation: undefined };
  const newest = voters.reduce((one, other) => (other.revision > one.revision ? other : one));
  const current = await Promise.all(voters.map((voter) => afterLinearizableRead(connections, voter)));
  const behind = current.filter((voter) => voter !== undefined).filter(({ revision }) => revision < newest.revision);
  const latest = voters.map((voter, at) => current[at] ?? voter);
  return { newest, behind, ...(await compareHashes(connections, latest)) };
}

/** Undefined without a quorum. A member checks permissions after the read index, so a denied read counts too. */
async function afterLinearizableRead(connections: Connections, voter: Voter): Promise<Voter | undefined> {
  if (!voter.hasLeader) return undefined;
  const read = connections.call(voter.endpoint, methods.range, { key: Buffer.from("health"), countOnly: true });
  if (!(await read.then(() => true, isDenied))) return undefined;
  const status = await connections.call(voter.endpoint, methods.status, {}).catch(() => undefined);
  return status?.header && { ...voter, revision: Number(status.header.revision) };
}

async function compareHashes(
  connections: Connections,
  voters: readonly Voter[],
): Promise<Pick<Consistency, "differing" | "limitation">> {
  const pause = (): Promise<void> => new Promise((resolve) => void connections.access.clock.setTimer(resolve, pauseMs));
  const revisions = new Set(voters.map((voter) => voter.revision));
  // At the revision of a compaction some members return a cached hash. The current revision, 0, is always computed.
  let revision = revisions.size === 1 ? 0 : Math.min(...revisions);
  let reason = "";
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { hashes, errors, lowest } = await hashAll(connections, voters, revision);
    const groups = comparableGroups(hashes);
    const differing = groups.find((group) => group.some(({ hash }) => hash !== group[0].hash));
    if (differing === undefined && groups.length === 1 && errors.length === 0)
      return { differing: [], limitation: undefined };
    reason = errors.length > 0 ? printableError(errors[0]) : "their compact revisions differ";
    if (errors.some(isDenied)) break;
    await pause();
    if (differing !== undefined) {
      // While a compaction runs, upstream's hash of one revision can change. A real difference stays the same.
      const again = await hashAll(connections, voters, revision);
      const repeated = new Set(again.hashes.map((hash) => JSON.stringify(hash)));
      if (differing.every((hash) => repeated.has(JSON.stringify(hash)))) return { differing, limitation: undefined };
      reason = "a compaction is in progress";
    }
    revision = revision === 0 ? (lowest ?? 0) : 0;
  }
  return { differing: [], limitation: `The hashes of some members were not compared: ${reason}.` };
}

/** @param revision - 0 is each member's current one. @returns also the lowest current revision. */
async function hashAll(connections: Connections, voters: readonly Voter[], revision: number) {
  const errors: unknown[] = [];
  const current: number[] = [];
  const hashOf = async ({ name, endpoint, bytes }: Voter): Promise<MemberHash[]> => {
    const timeoutMs = connections.access.timeoutMs + Math.ceil(bytes / hashedBytesPerMs);
    try {
      const response = await connections.call(endpoint, methods.hashKv, { revision: BigInt(revision) }, { timeoutMs });
      const present = Number(response.header?.revision ?? 0n);
      current.push(present);
      const hashed = revision || Number(response.hashRevision) || present;
      return [{ name, revision: hashed, compactRevision: Number(response.compactRevision), hash: response.hash }];
    } catch (error) {
      errors.push(error);
      return [];
    }
  };
  const hashes = (await Promise.all(voters.map(hashOf))).flat();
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
