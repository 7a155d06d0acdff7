/** Bugs in the admission of writes near the quota. */
import { Headroom } from "../../src/server/space/headroom.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

export const spaceMutations = {
  "reserve-credits-free-pages": {
    description:
      "ordinary writes are admitted beyond their limit, as if the pages that each commit frees could hold them",
    hints: { faults: ["compareHashes"], fills: "reserve" },
    install: () =>
      wrap(Headroom.prototype, "excessBytes", function (this: Headroom, excessBytes, demand) {
        const isCredited = demand.writeClass === "ordinary" && !this.isFileAtQuota(demand.costBytes);
        return isCredited ? -Infinity : excessBytes.call(this, demand);
      }),
  },
} as const satisfies Record<string, Mutation>;
