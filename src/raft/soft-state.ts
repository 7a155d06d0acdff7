/** A node's current role and leader. */

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Volatile state, which is not persisted. */
export interface SoftState {
  /** The leader, as far as known, or {@link NONE}. */
  readonly lead: bigint;
  readonly role: Role;
}
