/**
 * Applies client requests from the Raft log to the replicated state. What is written, and whether the request is rejected,
 * is a function of the request, the replicated state and the cluster version. The applier therefore has no access to the
 * member's configuration, quota or pending proposals. Source: etcd server/etcdserver/apply.
 */
import type { Steps } from "../../base/steps.ts";
import { type AlarmMember, type AlarmStore, AlarmType } from "../../alarm/alarm-store.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { type LeasedKeys, requireTopRanges } from "../../auth/request-permissions.ts";
import { InvariantError } from "../../base/assert.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Clock } from "../../platform/clock.ts";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmRequest,
  type CompactionRequest,
  type LeaseCheckpointRequest,
  type LeaseGrantRequest,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Membership } from "../../membership/membership.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import { type ApplyRules, applyRulesOf } from "./apply-rules.ts";
import { AuthApplier, type AuthRequest } from "./auth-applier.ts";
import type { ConsistentIndex } from "./consistent-index.ts";
import { PhysicalCompaction } from "./physical-compaction.ts";
import { callerOf, checkAlarms, checkPermissions } from "./request-checks.ts";
import type { AlarmResult, ApplyResult } from "../contract/apply-result.ts";

export interface ApplierParts {
  readonly store: Store;
  readonly lessor: Lessor;
  readonly alarms: AlarmStore;
  readonly auth: AuthStore;
  readonly membership: Pick<Membership, "clusterVersion">;
  /** Only for the expiry times of leases, which are not stored. */
  readonly clock: Clock;
  /** Already at the entry that is being applied. */
  readonly consistentIndex: Pick<ConsistentIndex, "index">;
}

export class Applier {
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #alarms: AlarmStore;
  readonly #auth: AuthStore;
  readonly #authApplier: AuthApplier;
  readonly #leases: LeasedKeys;
  readonly #membership: Pick<Membership, "clusterVersion">;
  readonly #consistentIndex: Pick<ConsistentIndex, "index">;
  readonly #clock: Clock;

  constructor(parts: ApplierParts) {
    this.#store = parts.store;
    this.#lessor = parts.lessor;
    this.#alarms = parts.alarms;
    this.#auth = parts.auth;
    this.#authApplier = new AuthApplier(parts.auth);
    this.#leases = { keysOf: (leaseId) => parts.lessor.attachedKeys(leaseId) };
    this.#membership = parts.membership;
    this.#consistentIndex = parts.consistentIndex;
    this.#clock = parts.clock;
  }

  /**
   * @param isProposer - a local client waits for the response. It decides only what is read for the response.
   * @returns undefined for a read-only request, which is never proposed and changes nothing.
   * @throws {EtcdError} the outcome for the proposer.
   */
  *apply(request: RaftRequest, isProposer: boolean): Steps<ApplyResult | undefined> {
    const rules = applyRulesOf(this.#membership.clusterVersion);
    checkAlarms(this.#alarms, request);
    if (this.#auth.isEnabled) yield* checkPermissions(this.#auth, this.#leases, request, rules);
    switch (request.kind) {
      case "put": {
        const { revision, response, pin } =
          this.#store.tryPut(request.put, isProposer) ?? (yield* this.#store.finishPut(request.put, isProposer));
        return { kind: "put", revision, response, pin };
      }
      case "deleteRange": {
        const { revision, response, pin } = yield* this.#store.applyDeleteRange(request.deleteRange, isProposer);
        return { kind: "deleteRange", revision, response, pin };
      }
      case "txn":
        return yield* this.#txn(request, request.txn, isProposer, rules);
      case "compaction":
        return this.#compaction(request.compaction);
      case "leaseGrant":
        return this.#leaseGrant(request.leaseGrant);
      case "leaseRevoke":
        yield* this.#lessor.revoke(request.leaseRevoke.ID);
        return { kind: "leaseRevoke", revision: this.#store.currentRevision };
      case "leaseCheckpoint":
        return this.#leaseCheckpoint(request.leaseCheckpoint);
      case "alarm":
        return this.#alarm(request.alarm);
      case "range":
        return undefined;
      case "none":
      case "v2":
      case "clusterVersionSet":
      case "clusterMemberAttrSet":
      case "downgradeInfoSet":
      case "downgradeVersionTest":
        throw new InvariantError("an entry in the log holds a request that this version does not know");
      default:
        return yield* this.#applyAuth(request, isProposer);
    }
  }

  *#txn(request: RaftRequest, txn: TxnRequest, isProposer: boolean, rules: ApplyRules): Steps<ApplyResult> {
    const { revision, response, pin } = yield* this.#store.applyTxn(txn, isProposer, rules);
    try {
      // A range that cannot reject the transaction must still not be returned without permission.
      const isUnchecked = isProposer && !rules.checksTopRanges && this.#auth.isEnabled;
      if (isUnchecked) yield* requireTopRanges(this.#auth.authorizer, callerOf(request), txn);
    } catch (error) {
      pin?.release();
      throw error;
    }
    return { kind: "txn", revision, response, pin };
  }

  #compaction(request: CompactionRequest): ApplyResult {
    const physical = new PhysicalCompaction();
    this.#store.compact(Number(request.revision), physical.done);
    return {
      kind: "compaction",
      revision: this.#store.currentRevision,
      whenPhysicallyDone: (callback) => physical.whenDone(callback),
    };
  }

  #leaseGrant(request: LeaseGrantRequest): ApplyResult {
    const lease = this.#lessor.grant(request.ID, Number(request.TTL), this.#clock.monotonic());
    const revision = this.#store.currentRevision;
    return { kind: "leaseGrant", revision, leaseId: lease.id, ttlSeconds: lease.ttlSeconds };
  }

  #leaseCheckpoint(request: LeaseCheckpointRequest): ApplyResult {
    const nowMs = this.#clock.monotonic();
    for (const { ID, remainingTTL } of request.checkpoints) this.#lessor.checkpoint(ID, Number(remainingTTL), nowMs);
    return { kind: "leaseCheckpoint", revision: this.#store.currentRevision };
  }

  *#applyAuth(request: AuthRequest, isProposer: boolean): Steps<ApplyResult | undefined> {
    // etcd advances its consistent index at an entry's first write. Assigning a token writes nothing, so the token has
    // the previous index.
    const tokenIndex = this.#consistentIndex.index - 1;
    const outcome = yield* this.#authApplier.apply(request, tokenIndex, isProposer);
    return outcome === undefined ? undefined : { ...outcome, revision: this.#store.currentRevision };
  }

  #alarm({ action, memberID, alarm }: AlarmRequest): AlarmResult {
    const resultOf = (member: AlarmMember | undefined): AlarmResult => ({
      kind: "alarm",
      alarms: member === undefined ? [] : [member],
    });
    switch (action) {
      case AlarmAction.ACTIVATE:
        return resultOf(alarm === AlarmType.None ? undefined : this.#alarms.activate(memberID, alarm));
      case AlarmAction.DEACTIVATE:
        return resultOf(this.#alarms.deactivate(memberID, alarm));
      case AlarmAction.GET:
        return { kind: "alarm", alarms: this.#alarms.list(alarm) };
      default:
        return resultOf(undefined);
    }
  }
}
