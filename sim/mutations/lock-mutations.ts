/** Bugs that break mutual exclusion, or leave a waiter in its queue. */
import { GrpcServer } from "../../src/grpc/server.ts";
import { WaiterDeletions } from "../../src/server/cluster/waiter-deletions.ts";
import { noCall } from "../../src/server/contract/member.ts";
import { AbandonedKeys } from "../../src/server/services/locks/abandoned-keys.ts";
import { LocalClient } from "../../src/server/services/locks/local-client.ts";
import { Proposer } from "../../src/server/services/proposer.ts";
import { RunningRecipes } from "../../src/server/services/locks/running-recipes.ts";
import { WaiterClaims } from "../../src/server/services/locks/waiter-claims.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation, PlanHints } from "./mutation.ts";

const healthy: PlanHints = { locks: true, faults: ["compareHashes"], fills: false, collisions: "none" };
const isolated: PlanHints = { ...healthy, failovers: ["leaderIsolated"] };

export const lockMutations = {
  "unlock-outlives-call": {
    description: "an Unlock is passed to Raft after its call has ended",
    hints: isolated,
    disabledInvariant: "live call",
    install: () =>
      wrap(Proposer.prototype, "propose", function (this: Proposer, propose, call, kind, request, callback, owner) {
        propose.call(this, call, kind, request, callback, call.path === "/v3lockpb.Lock/Unlock" ? noCall : owner);
      }),
  },
  "resign-outlives-call": {
    description:
      "a Resign is passed to Raft after its call has ended, when its client may lead again with the same key",
    hints: isolated,
    install: () =>
      wrap(LocalClient.prototype, "release", function (this: LocalClient, _release, request) {
        return this.cleanUp(request, () => false);
      }),
  },
  "waiter-skips-queue": {
    description: "a waiter acquires without waiting for its predecessors",
    hints: healthy,
    install: () =>
      wrap(LocalClient.prototype, "range", async function (this: LocalClient, range, request) {
        const result = await range.call(this, request);
        return request.maxCreateRevision > 0 ? { ...result, kvs: [] } : result;
      }),
  },
  "first-waiter-stays": {
    description: "the key of a failed call stays if it is first",
    hints: healthy,
    install: () => wrap(WaiterDeletions.prototype, "deleteUnlessJoined", () => Promise.resolve("unsupported")),
  },
  "clean-up-not-repeated": {
    description: "the key of a failed call stays unless the first attempt deletes it",
    hints: isolated,
    install: () => wrap(AbandonedKeys.prototype, "add", () => undefined),
  },
  "clean-up-ignores-retry": {
    description: "a member deletes the key of a failed call although it has applied the join of a retry",
    hints: isolated,
    install: () =>
      wrap(
        WaiterClaims.prototype,
        "joinApplied",
        function (this: WaiterClaims, joinApplied, id, key, isPermitted, created) {
          if (created !== undefined) joinApplied.call(this, id, key, isPermitted, created);
        },
      ),
  },
  "leader-ignores-retry": {
    description: "the leader deletes the key of a failed call although its log has the join of a retry",
    hints: healthy,
    install: () => wrap(WaiterDeletions.prototype, "mayBeJoin", () => false),
  },
  "withdrawal-ignored": {
    description: "the key of a failed call stays although the retry at another member has failed too",
    hints: { ...healthy, faults: ["badNetwork", "slowDisk"] },
    install: () => wrap(WaiterClaims.prototype, "withdrawalApplied", () => undefined),
  },
  "success-withdrawn": {
    description: "a member withdraws the join of a retry that has succeeded",
    hints: isolated,
    install: () => wrap(WaiterClaims.prototype, "succeeded", () => undefined),
  },
  "shutdown-ignores-json": {
    description: "a shutdown does not end the calls of the JSON gateway before Raft stops, so their waiters stay",
    hints: healthy,
    install: () => {
      const unwraps = [
        wrap(GrpcServer.prototype, "addLocal", () => true),
        wrap(RunningRecipes.prototype, "stop", () => Promise.resolve()),
      ];
      return () => unwraps.forEach((unwrap) => unwrap());
    },
  },
} as const satisfies Record<string, Mutation>;
