/** Bugs that keep an operation from finishing, or clients from being served, only under a steady load. */
import { Hold } from "../../src/server/cluster/catch-up/hold.ts";
import { WalCatchUp } from "../../src/server/cluster/catch-up/wal-catch-up.ts";
import { WaiterDeletions } from "../../src/server/cluster/waiter-deletions.ts";
import { ResponsePacer } from "../../src/server/consensus/response-pacer.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

/** Less than the first slice of the leader's search, which `decide` runs before it returns. */
const searchBytesMax = 3 << 20;

export const loadMutations = {
  "catch-up-needs-memory": {
    description: "a snapshot's receiver gets another snapshot if its next entries have left the leader's memory",
    load: { profile: "link", operations: ["join"], applyAhead: false },
    install: () => wrap(WalCatchUp.prototype, "term", () => undefined),
  },
  "replay-ignores-quota": {
    description: "a stalled follower replays a lag as large as the database, whatever its quota",
    load: { profile: "quota", operations: ["stall", "stall"], applyAhead: false },
    install: () =>
      wrap(Hold.prototype, "check", function (this: Hold, check, facts) {
        return check.call(this, { ...facts, replayBytesMax: () => facts.databaseBytes });
      }),
  },
  "ahead-outruns-disk": {
    description: "responses that precede the WAL are not paced, so a client builds a backlog for which all others wait",
    load: { profile: "saturatedDisk", applyAhead: true },
    install: () => wrap(ResponsePacer.prototype, "delay", () => undefined),
  },
  "clean-up-needs-small-lag": {
    description: "the leader never deletes the key of a failed call for a member that lags by several MiB",
    load: { profile: "lag" },
    install: () =>
      wrap(WaiterDeletions.prototype, "decide", function (this: WaiterDeletions, decide, request) {
        let searchedBytes = 0;
        const unwrap = wrap(WaiterDeletions.prototype, "mayBeJoin", (mayBeJoin, entry, key) => {
          searchedBytes += entry.data.length;
          return searchedBytes > searchBytesMax || mayBeJoin.call(this, entry, key);
        });
        try {
          return decide.call(this, request);
        } finally {
          unwrap();
        }
      }),
  },
} as const satisfies Record<string, Mutation>;
