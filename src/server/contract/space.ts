/** Space management types shared by the member, the services and the settings. */
import type { PutRequest, TxnRequest } from "../../wire/hot/types.ts";

/** Automatic space management; each field corresponds to a `--quorate-space-…` flag. */
export interface SpaceConfig {
  /** `reclaim`: return free pages to the file system from 80 % of the quota on, and while the alarm is raised. */
  readonly reclaims: boolean;
  /** `compact`: old revisions are compacted when the quota is near. If undefined, the store and the retention decide. */
  readonly compacts: boolean | undefined;
  /** `history`: such a compaction retains the revisions of this period. */
  readonly historyMs: number;
  /** Whether the operator has set `history`, and so a retention. */
  readonly isHistoryExplicit: boolean;
  /** `disarm`: the alarm is disarmed when every member has free space again. */
  readonly disarms: boolean;
  /**
   * `reserve-bytes`: the last part of the quota, for writes that help to free space; 0 is the default size, negative
   * disables it.
   */
  readonly reserveBytes: number;
  /** `volume-reserve-bytes`: space to keep free on the data volume; 0 is the default size, negative disables it. */
  readonly volumeReserveBytes: number;
}

export const spaceConfigDefaults: SpaceConfig = {
  reclaims: true,
  compacts: undefined,
  historyMs: 600_000,
  isHistoryExplicit: false,
  disarms: true,
  reserveBytes: 0,
  volumeReserveBytes: 0,
};

/** A write's claim to the reserve, from the weakest to the strongest. */
export type WriteClass =
  /** Adds data. */
  | "ordinary"
  /** Replaces a value without growing it. */
  | "update"
  /** Adds a little data that coordination needs: a lease, a lock key, a Kubernetes Lease. */
  | "acquisition"
  /** Marks an object for deletion or removes a finalizer. */
  | "deletion"
  /** Replaces a value that is small enough to be a lock. */
  | "renewal"
  /** Renews a Kubernetes Lease or the API server's compaction key. */
  | "election";

export interface SpaceDemand {
  readonly costBytes: number;
  readonly writeClass: WriteClass;
  /** The write is classified again when the store has reached this revision. */
  readonly revision?: number;
}

/** Why a write is not proposed now. */
export interface SpaceRejection {
  /** `deferred`: it may fit in a moment. `full`: it is rejected. `exhausted`: it is rejected and raises NOSPACE. */
  readonly kind: "deferred" | "full" | "exhausted";
  readonly demand: SpaceDemand;
}

/** Why ordinary writes are rejected, for the operator. */
export interface SpaceShortage {
  readonly cause: "history" | "live-data" | "free-pages" | "alarm" | "volume";
  readonly reason: string;
  /** The event that will end the shortage. */
  readonly until: string;
  /** Seconds until the automatic compaction that frees enough space, if one is scheduled. */
  readonly secondsLeft?: number;
  /** A command that ends the shortage immediately; empty if the volume needs free space first. */
  readonly command: string;
}

/** Consulted before proposing any request that stores data; undefined admits it. */
export interface SpaceGate {
  /** The size in use up to which ordinary writes are admitted; Infinity without a limit. */
  readonly ordinaryWriteLimit: number;
  checkPut(request: PutRequest): SpaceRejection | undefined;
  /** A transaction that stores nothing always passes. */
  checkTxn(request: TxnRequest): SpaceRejection | undefined;
  checkLeaseGrant(): SpaceRejection | undefined;
  /** Whether a deferred write would be deferred again. */
  mustWait(demand: SpaceDemand): boolean;
  /** Counts a rejected write. Calls back when it may be failed, which is after the alarm. */
  reject(demand: SpaceDemand, raisesAlarm: boolean, callback: () => void): void;
  /** Undefined while ordinary writes are accepted. */
  shortage(): SpaceShortage | undefined;
}

/** For the metrics endpoint; counts since the start. */
export interface SpaceCounters {
  readonly rejected: number;
  readonly reclaimedBytes: number;
  readonly compactions: number;
  readonly disarmed: number;
  /** Gauge: undefined if the system does not report it. */
  readonly volumeFreeBytes: number | undefined;
  /** The same for the volume of the WAL. */
  readonly walVolumeFreeBytes: number | undefined;
}
