/** Bugs in continuous backup. */
import { OfflineApplier } from "../../src/server/apply/offline-applier.ts";
import { decodeEntryRequest } from "../../src/server/apply/entry-request.ts";
import { EntryType } from "../../src/wire/raft/types.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

export const backupMutations = {
  "replay-skips-revocations": {
    description: "a restore does not replay the revocation of leases",
    hints: { faults: ["compareHashes"], backup: true },
    install: () =>
      wrap(OfflineApplier.prototype, "apply", function (this: OfflineApplier, apply, entry) {
        const isRequest = entry.type === EntryType.Normal && entry.data.length > 0;
        const isSkipped = isRequest && decodeEntryRequest(entry.data).kind === "leaseRevoke";
        return apply.call(this, isSkipped ? { ...entry, data: new Uint8Array(0) } : entry);
      }),
  },
} as const satisfies Record<string, Mutation>;
