import type { Steps } from "../base/steps.ts";

/**
 * What the store needs from leases. The lessor (src/lease) implements it; the two layers do not import each other.
 *
 * An `item` is the store's own number for a key, stable while the key is attached: neither side makes strings of keys.
 */
export interface LeaseBook {
  /** Whether the lease is granted and not revoked. */
  has(leaseId: bigint): boolean;
  /** Replaces the key's lease. Returns false if the lease is unknown: the key then has no lease. */
  attach(leaseId: bigint, item: number): boolean;
  detach(leaseId: bigint, item: number): boolean;
  /** Returns 0n if the key has no lease. */
  leaseOf(item: number): bigint;
  /** Called once, before the first attach: gives the lessor access to the keys. */
  bind(keys: LeasedKeys): void;
}

/** The store operations that the lessor uses. */
export interface LeasedKeys {
  /** The key of an attached item: a view of immutable bytes. */
  keyOf(item: number): Uint8Array;
  /** The keys of a lease at the current revision, sorted, as views. Reads `items` in its first step. */
  listKeys(leaseId: bigint, items: Uint32Array): Steps<Uint8Array[]>;
  /** Deletes the keys in key order in one revision, which the last step publishes. */
  deleteKeys(items: Uint32Array): Steps<void>;
}

/** For a store without leases. A put with a lease is rejected. */
export const noLeases: LeaseBook = {
  has: () => false,
  attach: () => false,
  detach: () => false,
  leaseOf: () => 0n,
  bind: () => undefined,
};
