/**
 * Applies committed entries to a database without a running member, with the same effect as on every member. No time
 * passes, so leases neither expire nor are renewed. No local limit applies.
 */
import { runToCompletion } from "../../base/steps.ts";
import { Membership } from "../../membership/membership.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Platform } from "../../platform/platform.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { EtcdError } from "../../wire/errors.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { type MemberConfig, memberConfig } from "../contract/config.ts";
import { Applier } from "./applier.ts";
import { type Appliers, applyRequest } from "./apply-request.ts";
import { isDisputedRejection, proposerMayReject } from "./disputed-requests.ts";
import { decodeEntryRequest } from "./entry-request.ts";
import { MembershipApplier } from "./membership-applier.ts";
import { type MemberState, openState, persistsCheckpoints } from "./state.ts";

export class OfflineApplier {
  beforeCompaction: () => void = () => undefined;
  readonly #state: MemberState;
  readonly #appliers: Appliers;

  /** Until {@link close}, each commit of `backend` writes the consistent index. */
  static async open(platform: Platform, backend: Backend): Promise<OfflineApplier> {
    const config = memberConfig({ authToken: "" });
    const membership = Membership.open(backend, Infinity);
    const loading = openState(config, platform, { backend, membership });
    return new OfflineApplier(platform, config, await slicerOf(platform.clock).run("state loading", loading));
  }

  private constructor({ log, clock }: Platform, config: MemberConfig, state: MemberState) {
    const { membership } = state;
    membership.onVersionChange = () => (state.lessor.persistCheckpoints = persistsCheckpoints(config, membership));
    this.#state = state;
    this.#appliers = {
      applier: new Applier({ ...state, clock }),
      membershipApplier: new MembershipApplier({
        membership,
        log,
        snapshotter: { force: () => undefined },
        discardsV2Keys: true,
      }),
    };
  }

  /** Compactions are only scheduled; the caller may run them. */
  get store(): Store {
    return this.#state.store;
  }

  /** The last entry whose effect the database holds. */
  get index(): number {
    return this.#state.consistentIndex.index;
  }

  /**
   * @returns whether an upstream member may have had another outcome.
   * @throws {StartError} when the data belongs to a newer version than this program's.
   */
  apply(entry: Entry): boolean {
    const { consistentIndex, membership } = this.#state;
    consistentIndex.moveTo(entry.index, entry.term);
    if (entry.type === EntryType.ConfChange) {
      const change = decodeConfChange(entry.data);
      if (membership.validate(change) === undefined) membership.apply(change);
    } else if (entry.data.length > 0) {
      const request = decodeEntryRequest(entry.data);
      // The members are replaced afterwards, and `--max-learners` may have made them differ from the cluster's.
      if (request.kind === "clusterMemberAttrSet") return false;
      if (request.kind === "compaction") this.beforeCompaction();
      const isRangeRejected = request.kind === "txn" && proposerMayReject(this.#state, request, request.txn);
      try {
        runToCompletion(applyRequest(this.#appliers, request, false));
      } catch (error) {
        // The client received this error when the cluster applied the entry.
        if (!(error instanceof EtcdError)) throw error;
        return isDisputedRejection(error);
      }
      return isRangeRejected;
    }
    return false;
  }

  close(): Promise<void> {
    this.#state.backend.setPreCommitHook(() => undefined);
    return this.#state.passwords.close();
  }
}
