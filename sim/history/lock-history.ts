/** What clients of the Lock and Election services saw, and what the members did to the wait queues, as plain data. */

/** The keys of all wait queues start with this, and no other key does. */
export const queueKeyPrefix = "mutex-";

/** A client held a lock, or was the leader of an election. */
export interface Hold {
  readonly client: number;
  /** `NAME/LEASE` */
  readonly key: string;
  /** A revision at which the response says that the key existed. */
  readonly revision: number;
  /** The times of the successful Lock or Campaign call. */
  readonly call: number;
  readonly return: number;
  /** When the client first called Unlock or Resign. */
  readonly release: number;
}

/**
 * Why a key was deleted. `live call`: the proposal was last passed to Raft while its call was live at its member. It may be applied
 * at any time after that, as in etcd. `ended call`: it was passed to Raft later.
 */
export type DeletionCause = "lease" | "live call" | "ended call";

/** The time of one key in a wait queue. Times are those at which the first member applied the change. */
export interface Waiter {
  readonly key: string;
  readonly created: { readonly revision: number; readonly at: number };
  readonly deleted?: { readonly revision: number; readonly at: number; readonly cause: DeletionCause } | undefined;
}

/** A Lock or Campaign call, as its member saw it. */
export interface LockCall {
  readonly key: string;
  readonly memberId: bigint;
  /** The member responded with success while the call was live. */
  readonly hasSucceeded: boolean;
  /** The member has since stopped or installed a snapshot. */
  readonly isForgotten: boolean;
  /** It has no deadline, and a partition has dropped the reset of its connection, so its member still serves it. */
  readonly isHalfOpen: boolean;
}

export interface LockHistory {
  readonly holds: readonly Hold[];
  /** In the order of their creation. */
  readonly waiters: readonly Waiter[];
}

/** The name of the lock or election that a key waits for. */
export function queueOf(key: string): string {
  return key.slice(0, key.lastIndexOf("/"));
}

export function queueKeyOf(name: string, lease: bigint): string {
  return `${name}/${lease.toString(16)}`;
}
