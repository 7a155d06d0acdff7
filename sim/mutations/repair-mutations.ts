/** Mutations that spread silent corruption. The runs of `run/bit-flips.ts` must catch them. */
import { CopyVote } from "../../src/repair/copy-vote.ts";
import { SnapshotVerifier } from "../../src/server/cluster/snapshots/snapshot-verifier.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

export const repairMutations = {
  "unverified-copy": {
    description: "repair and recovery use the first database without comparing it",
    install: () => wrap(CopyVote.prototype, "add", () => undefined),
  },
  "unverified-snapshot": {
    description: "a follower installs a snapshot without comparing it with a third member",
    install: () => wrap(SnapshotVerifier.prototype, "verifyReceived", () => Promise.resolve()),
  },
} as const satisfies Record<string, Mutation>;
