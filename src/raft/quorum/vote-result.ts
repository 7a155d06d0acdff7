/** The outcome of a vote. It is `pending` until a quorum has granted it or can no longer do so. */
export type VoteResult = "pending" | "lost" | "won";
