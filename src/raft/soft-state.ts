/** A node's current role and leader. */

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Volatile state, which is not persisted. */
export interface SoftState {
  /** The known leader, or {@link NONE}. */
  readonly lead: bigint;
  readonly role: Role;
}
