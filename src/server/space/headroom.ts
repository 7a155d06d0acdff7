/**
 * How much the database may grow, by the quota and by the free space of its volume.
 *
 *     0 ──────── ordinary writes ──────── ordinary write limit ── reserve ── quota
 *
 * The limits apply to the pages in use. Free pages neither extend a limit nor block the use of the reserve.
 */
import type { Backend } from "../../storage/backend/backend.ts";
import type { SpaceDemand, WriteClass } from "../contract/space.ts";
import type { VolumeMonitor } from "./volume-monitor.ts";

/** A class of writes is admitted until this share of the reserve is in use, so it cannot starve the classes after it. */
export const reserveShares: Readonly<Record<WriteClass, number>> = {
  ordinary: 0,
  update: 1 / 4,
  acquisition: 11 / 16,
  deletion: 7 / 8,
  renewal: 15 / 16,
  election: 1,
};
/** From this share on the reserve is low. A request of the maximum size still fits below the share of `deletion`. */
const LOW_SHARE = 5 / 8;
/** Rows take up to twice their size in pages. */
const PAGE_OVERHEAD = 2;
/** On a nearly full volume a write may take this share of the free space: the less is left, the smaller it must be. */
const VOLUME_SHARE = 1 / 256;
const VOLUME_SHARE_FOR_DELETION = 1 / 8;
/** A smaller file is not what fills the volume, so compacting its history would not help. */
const SIZE_FOR_VOLUME_MIN = 64 << 20;

export type MeasuredBackend = Pick<Backend, "size" | "sizeInUse" | "sizeNeeded" | "openReaders" | "bufferedBytes">;

/** The limit that a write would exceed: free disk space, its class's limit of pages in use, or the quota by file size. */
export type Obstacle = "volume" | "data" | "file";

export interface HeadroomParts {
  readonly backend: MeasuredBackend;
  readonly quota: { readonly limitBytes: number; readonly reserveBytes: number };
  readonly volume: Pick<VolumeMonitor, "headroomBytes" | "freeBytes">;
  /** An estimate of the writes that the cluster has admitted and this member has not applied. */
  readonly inFlightBytes: () => number;
}

export class Headroom {
  readonly #parts: HeadroomParts;

  constructor(parts: HeadroomParts) {
    this.#parts = parts;
  }

  /** Maximum file size for ordinary writes; Infinity without a limit. */
  get ordinaryWriteLimit(): number {
    const { backend, volume } = this.#parts;
    const byVolume = backend.size < SIZE_FOR_VOLUME_MIN ? Infinity : backend.size + volume.headroomBytes;
    return Math.max(0, Math.min(this.#limitAt(0), byVolume));
  }

  /** The fast path: a write of any class fits even if it reuses no free page. */
  fits(costBytes: number): boolean {
    const { backend, volume } = this.#parts;
    return backend.size + this.#uncommittedBytes + costBytes < this.#limitAt(0) && costBytes <= volume.headroomBytes;
  }

  /** The limit that the write would exceed, if any. Considers committed data only; see {@link isContended}. */
  exceededLimit(demand: SpaceDemand): Obstacle | undefined {
    const { backend, quota } = this.#parts;
    if (!this.#fitsVolume(demand)) return "volume";
    if (this.excessBytes(demand) >= 0) return "data";
    if (quota.reserveBytes > 0 && demand.writeClass !== "ordinary") return undefined;
    // Pages that an open reader holds cannot be reused.
    const isPinned = backend.openReaders > 0 && backend.sizeInUse + demand.costBytes >= this.#limitAt(0);
    return isPinned || this.isFileAtQuota(demand.costBytes) ? "file" : undefined;
  }

  /** Whether writes in flight may take the space that this write needs. Small, urgent writes never wait for them. */
  isContended(demand: SpaceDemand): boolean {
    if (demand.writeClass === "election") return false;
    return this.excessBytes(demand) + this.#uncommittedBytes >= 0;
  }

  /** By how much the write would exceed the limit of its class; negative if it fits. */
  excessBytes({ costBytes, writeClass }: SpaceDemand): number {
    return this.#parts.backend.sizeNeeded + costBytes - this.#limitAt(reserveShares[writeClass]);
  }

  isReserveLow(costBytes: number): boolean {
    return this.#parts.backend.sizeNeeded + costBytes >= this.#limitAt(LOW_SHARE);
  }

  isFileAtQuota(costBytes: number): boolean {
    return this.#parts.backend.size + costBytes >= this.#limitAt(1);
  }

  /** Whether a rejected write raises NOSPACE: as in etcd without a reserve, otherwise once the reserve is used up. */
  isExhausted(costBytes: number): boolean {
    const { backend, quota } = this.#parts;
    return quota.reserveBytes === 0 ? this.isFileAtQuota(costBytes) : backend.sizeNeeded >= quota.limitBytes;
  }

  #fitsVolume({ costBytes, writeClass }: SpaceDemand): boolean {
    const { headroomBytes, freeBytes = Infinity } = this.#parts.volume;
    if (costBytes <= headroomBytes) return true;
    if (writeClass === "ordinary") return false;
    return costBytes <= freeBytes * (writeClass === "deletion" ? VOLUME_SHARE_FOR_DELETION : VOLUME_SHARE);
  }

  #limitAt(reserveShare: number): number {
    const { limitBytes, reserveBytes } = this.#parts.quota;
    return limitBytes - reserveBytes * (1 - reserveShare);
  }

  /** Not counted without a reserve, as in etcd. */
  get #uncommittedBytes(): number {
    const { backend, quota, inFlightBytes } = this.#parts;
    return quota.reserveBytes === 0 ? 0 : PAGE_OVERHEAD * (backend.bufferedBytes + inFlightBytes());
  }
}
