/** 64-bit hashes, in two halves, of the sets and states that the search memoizes. Elements are added and removed by xor. */

export interface Hash {
  high: number;
  low: number;
}

/** Two FNV-1a lanes with different primes, then mixed. Not cryptographic; the collision probability is about 2^-64. */
export function hashText(text: string): Hash {
  let high = 0x811c_9dc5;
  let low = 0x0135_79bd;
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    high = Math.imul(high ^ code, 0x0100_0193);
    low = Math.imul(low ^ code, 0x85eb_ca6b) ^ (low >>> 13);
  }
  return { high: mix(high), low: mix(low ^ text.length) };
}

/** A deterministic pseudo-random function of `value`. */
export function mix(value: number): number {
  let mixed = value | 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x7feb_352d);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x846c_a68b);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

/** Adds `other` to `hash`, or removes it if it is already included. */
export function toggle(hash: Hash, other: Hash): void {
  hash.high = (hash.high ^ other.high) >>> 0;
  hash.low = (hash.low ^ other.low) >>> 0;
}
