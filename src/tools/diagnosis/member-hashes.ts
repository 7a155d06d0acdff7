/** Requests HashKV from members over their client ports. */
import { methods } from "../../client/methods.ts";
import { formatId } from "../../membership/member.ts";
import { sleep } from "../../platform/sleep.ts";
import type { Connections } from "./connections.ts";

/** A slow disk: 20 MB/s. */
const hashedBytesPerMs = 20_000;
const pauseMs = 500;

export interface MemberHash {
  readonly name: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly hash: number;
}

export interface Replica {
  readonly id: string;
  readonly isLearner: boolean;
  readonly name: string;
  readonly endpoint: string;
  readonly revision: number;
  readonly bytes: number;
  readonly hasLeader: boolean;
}

export interface HashResponses {
  readonly hashes: readonly MemberHash[];
  readonly errors: readonly unknown[];
  /** The lowest current revision among the members that responded. */
  readonly lowest: number | undefined;
}

/** @param revision - 0 is each member's current one. */
export async function hashAll(
  connections: Connections,
  replicas: readonly Replica[],
  revision: number,
): Promise<HashResponses> {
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

/** The delay between two attempts to compare. */
export function pause({ access }: Connections): Promise<void> {
  return sleep(access.clock, pauseMs);
}
