/**
 * Compares the data of the members over their client ports. Neither lag nor concurrent writes can cause a difference:
 * revisions are compared after a linearizable read, and hashes at one revision and compact revision.
 */
import { methods } from "../../client/methods.ts";
import type { Connections } from "./connections.ts";
import { compareHashes, type HashFindings } from "./member-hashes.ts";
import type { MemberList } from "./member-lists.ts";
import { probeQuorum } from "./quorum-probe.ts";
import type { SurveyedMember } from "./survey.ts";

interface Position {
  readonly name: string;
  readonly revision: number;
}

export interface Consistency extends HashFindings {
  /** The highest revision that a member reported before the linearizable reads. */
  readonly newest: Position | undefined;
  /** Members whose revision was lower after a linearizable read. */
  readonly behind: readonly Position[];
  /** Member lists that are not all equal; empty if there are none. */
  readonly memberLists: readonly MemberList[];
}

/** @param mayScan - also hashes the current data of large upstream members. */
export async function compareData(
  connections: Connections,
  members: readonly SurveyedMember[],
  mayScan: boolean,
): Promise<Omit<Consistency, "memberLists">> {
  const voters = members.flatMap(({ name, endpoint, status, isProxy }) => {
    if (endpoint === undefined || status === undefined || isProxy === true || status.isLearner) return [];
    return [{ name, endpoint, revision: Number(status.header?.revision ?? 0n), hasLeader: status.leader !== 0n }];
  });
  const newest = voters.toSorted((a, b) => b.revision - a.revision).at(0);
  const afterRead = async ({ name, endpoint, hasLeader }: (typeof voters)[number]): Promise<Position[]> => {
    if (!hasLeader || !(await probeQuorum(connections, endpoint, "health"))) return [];
    const status = await connections.call(endpoint, methods.status, {}).catch(() => undefined);
    return status?.header ? [{ name, revision: Number(status.header.revision) }] : [];
  };
  const behind = (await Promise.all(voters.map(afterRead)))
    .flat()
    .filter(({ revision }) => revision < newest!.revision);
  return { newest, behind, ...(await compareHashes(connections, members, mayScan)) };
}
