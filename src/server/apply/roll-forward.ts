/**
 * Applies log entries to a database that no member runs on, with the same effect as on every member. Nobody waits for an answer,
 * nobody votes, and no time passes: leases neither end nor are renewed.
 */
import { runAtOnce } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import { Membership } from "../../membership/membership.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { memberConfig } from "../contract/config.ts";
import { Applier } from "./applier.ts";
import { applyRequest } from "./apply-request.ts";
import { decodeEntryRequest } from "./entry-request.ts";
import { MembershipApplier } from "./membership-applier.ts";
import { openState } from "./state.ts";

/**
 * Nothing is committed, and the consistent index is not written: that is the caller's. Compactions among the entries are noted as
 * ordered; the next start carries them out.
 *
 * @param backend - with a batch that takes everything.
 * @param entries - the one behind the database's consistent index first, without gaps.
 * @returns the revision of the last change.
 * @throws {StartError} when the data belongs to a newer version than this program's.
 */
export async function rollForward(platform: Platform, backend: Backend, entries: readonly Entry[]): Promise<number> {
  // Nobody logs in.
  const config = memberConfig({ authToken: "" });
  const membership = Membership.open(backend, Infinity);
  const state = openState(config, platform, { backend, membership });
  try {
    const { log, clock } = platform;
    const appliers = {
      applier: new Applier({ ...state, clock }),
      membershipApplier: new MembershipApplier({ membership, log, snapshotter: { force: () => undefined } }),
    };
    for (const entry of entries) {
      state.consistentIndex.moveTo(entry.index, entry.term);
      if (entry.type === EntryType.ConfChange) {
        const change = decodeConfChange(entry.data);
        if (membership.validate(change) === undefined) membership.apply(change);
      } else if (entry.data.length > 0) {
        try {
          runAtOnce(applyRequest(appliers, decodeEntryRequest(entry.data), false));
        } catch (error) {
          // An outcome for the client, which has it or will never get it.
          if (!(error instanceof EtcdError)) throw error;
        }
      }
    }
    return state.store.currentRevision;
  } finally {
    backend.setPreCommitHook(() => undefined);
    await state.passwords.close();
  }
}
