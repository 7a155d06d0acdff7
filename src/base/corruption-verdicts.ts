/**
 * Which copy of the data is right when copies differ. Every verdict requires a strict majority and never breaks a
 * tie. Each verdict counts a different set of votes, because the cost of a wrong or missing verdict differs:
 *
 *     verdict    decides                         counted                     why
 *     member     whether a member's database     itself and all voters,      it starts the overwrite unattended, and
 *                is overwritten                  also unreachable ones       waiting costs nothing
 *     snapshot   whether a follower installs     the sender and the          quorum may depend on the follower, so a
 *                a received database             witnesses that respond      missing response must not block it
 *     source     whose data a new member may     the voters that respond     it runs because a member is missing, and
 *                copy                            with a hash                 overwrites nothing
 *     row        which downloaded database       the origins of the copies   two copies may be corrupt in different
 *                repair or recovery uses         that cover the row          rows, so whole files have no majority
 *
 * A majority identifies corruption only within one history. Callers rule out a second cluster first.
 */
import { quorumSize } from "./quorum.ts";

export interface MemberVotes {
  /** The number of voters; the local member always counts. */
  readonly members: number;
  /** False while the local database is an unverified copy, which does not count as a vote. */
  readonly isVerified: boolean;
  /** Peers with the local hash. */
  readonly agreeing: number;
  /** The size of each group of peers that share another hash. */
  readonly differing: readonly number[];
}

/** The side whose data a majority of all members holds. */
export function memberVerdict({ members, isVerified, agreeing, differing }: MemberVotes): "local" | "peers" | "none" {
  if (isMajority(agreeing + Number(isVerified), members)) return "local";
  return differing.some((size) => isMajority(size, members)) ? "peers" : "none";
}

export interface SnapshotVotes {
  /** Members other than the sender and the receiver. */
  readonly witnesses: number;
  readonly agreeing: number;
  readonly differing: number;
  /** Witnesses that report their own data as corrupt or unverified. */
  readonly declining: number;
}

export type SnapshotVerdict = "confirmed" | "disputed" | "unknown";

/**
 * The copy counts as its sender's vote. That vote alone confirms it only if no witness can ever vote; the receiver then
 * checks the copy against its own database.
 */
export function snapshotVerdict({ witnesses, agreeing, differing, declining }: SnapshotVotes): SnapshotVerdict {
  if (!isMajority(1 + agreeing, 1 + agreeing + differing)) return "disputed";
  return agreeing > 0 || declining === witnesses ? "confirmed" : "unknown";
}

/**
 * The number of agreeing witnesses after which no further response can change the verdict on a copy. Half of them form a
 * majority with its sender. One is not enough, because the sender's database may be a copy of that witness's.
 */
export function sufficientWitnesses(witnesses: number): number {
  return Math.max(2, Math.ceil(witnesses / 2));
}

/**
 * @param hashes - one per responding voter; undefined if it reports its file as corrupt.
 * @returns the right hash; undefined without a majority.
 */
export function sourceVerdict(hashes: readonly (number | undefined)[]): number | undefined {
  const readable = hashes.filter((hash) => hash !== undefined);
  return readable.find((hash) => isMajority(readable.filter((other) => other === hash).length, readable.length));
}

export interface RowVotes {
  /** Origins with this value of the row, including the copy's own. */
  readonly agreeing: number;
  /** Origins with any other value. */
  readonly differing: number;
}

/** `tied`: one more vote confirms the row, such as the same value salvaged from the corrupt file. */
export function rowVerdict({ agreeing, differing }: RowVotes): "confirmed" | "tied" | "outvoted" {
  if (isMajority(agreeing, agreeing + differing)) return "confirmed";
  return agreeing === differing ? "tied" : "outvoted";
}

function isMajority(votes: number, counted: number): boolean {
  return votes >= quorumSize(counted);
}
