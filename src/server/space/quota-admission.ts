/**
 * Admits, defers or rejects a write before it is proposed. Near the quota, the decision depends on the write's class
 * (write-class.ts) and on the limit of that class (headroom.ts). Deletes, compactions and lease renewals store nothing
 * and are never checked.
 */
import type { Store } from "../../mvcc/store.ts";
import { CompareResult, type PutRequest, type TxnRequest } from "../../wire/hot/types.ts";
import { LEASE_GRANT_COST_BYTES, putCost, txnCost } from "../apply/quota.ts";
import type { SpaceDemand, SpaceGate, SpaceRejection, SpaceShortage } from "../contract/space.ts";
import type { ReserveCompactor } from "./reserve-compactor.ts";
import { reserveShares, type Headroom } from "./headroom.ts";
import type { ShortageMonitor } from "./shortage-monitor.ts";
import { lowestClassOf, putsOf } from "./write-class.ts";

export interface QuotaAdmissionParts {
  readonly headroom: Headroom;
  readonly store: Pick<Store, "valueBytesOf" | "currentRevision">;
  readonly compactor: Pick<ReserveCompactor, "canFreeSpace" | "start">;
  readonly monitor: Pick<ShortageMonitor, "current" | "noteRejection">;
  readonly raiseAlarm: (callback: () => void) => void;
}

export class QuotaAdmission implements SpaceGate {
  readonly #parts: QuotaAdmissionParts;

  constructor(parts: QuotaAdmissionParts) {
    this.#parts = parts;
  }

  get ordinaryWriteLimit(): number {
    return this.#parts.headroom.ordinaryWriteLimit;
  }

  checkPut(request: PutRequest): SpaceRejection | undefined {
    const costBytes = putCost(request);
    if (this.#parts.headroom.fits(costBytes)) return undefined;
    return this.#check({ costBytes, writeClass: lowestClassOf([request], this.#parts.store) });
  }

  checkTxn(request: TxnRequest): SpaceRejection | undefined {
    const costBytes = txnCost(request);
    if (costBytes === 0 || this.#parts.headroom.fits(costBytes)) return undefined;
    const writeClass = lowestClassOf(putsOf(request), this.#parts.store);
    const rejection = this.#check({ costBytes, writeClass });
    const revision = comparedRevision(request);
    if (rejection?.kind !== "full" || revision <= this.#parts.store.currentRevision) return rejection;
    // The client has seen a newer value than this member, so the class may be wrong.
    return { kind: "deferred", demand: { costBytes, writeClass, revision } };
  }

  checkLeaseGrant(): SpaceRejection | undefined {
    if (this.#parts.headroom.fits(LEASE_GRANT_COST_BYTES)) return undefined;
    return this.#check({ costBytes: LEASE_GRANT_COST_BYTES, writeClass: "acquisition" });
  }

  mustWait(demand: SpaceDemand): boolean {
    return (demand.revision ?? 0) > this.#parts.store.currentRevision || this.#check(demand)?.kind === "deferred";
  }

  reject({ costBytes }: SpaceDemand, raisesAlarm: boolean, callback: () => void): void {
    this.#parts.monitor.noteRejection(costBytes);
    if (raisesAlarm) this.#parts.raiseAlarm(callback);
    else callback();
  }

  shortage(): SpaceShortage | undefined {
    return this.#parts.monitor.current();
  }

  #check(demand: SpaceDemand): SpaceRejection | undefined {
    const { headroom, compactor } = this.#parts;
    const { costBytes, writeClass } = demand;
    const isEssential = reserveShares[writeClass] > reserveShares.update;
    const compacts = isEssential && headroom.isReserveLow(costBytes) && compactor.canFreeSpace;
    if (compacts) compactor.start();
    const obstacle = headroom.exceededLimit(demand);
    if (obstacle === undefined) return headroom.isContended(demand) ? { kind: "deferred", demand } : undefined;
    if (obstacle === "data" && compacts) return { kind: "deferred", demand };
    return { kind: headroom.isExhausted(costBytes) && !compactor.canFreeSpace ? "exhausted" : "full", demand };
  }
}

/** The revision at which the client of a compare-and-swap read the key; 0 for any other transaction. */
function comparedRevision({ compare }: TxnRequest): number {
  return compare.length === 1 && compare[0].result === CompareResult.Equal ? compare[0].modRevision : 0;
}
