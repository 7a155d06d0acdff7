/**
 * Converts between a 64-bit integer and its 32-bit halves through aliased typed arrays. Unlike BigInt arithmetic, this
 * allocates no intermediate values.
 */

const uint64 = new BigUint64Array(1);
const int64 = new BigInt64Array(uint64.buffer);
const words = new Uint32Array(uint64.buffer);
/** Index of the lower half, which depends on the machine's endianness. */
const LOW = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1;
const HIGH = 1 - LOW;

/** @param value - an int64 or uint64. */
export function lowOf(value: bigint): number {
  uint64[0] = value;
  return words[LOW];
}

/** @param value - an int64 or uint64. */
export function highOf(value: bigint): number {
  uint64[0] = value;
  return words[HIGH];
}

export function toInt64(low: number, high: number): bigint {
  words[LOW] = low;
  words[HIGH] = high;
  return int64[0];
}

export function toUint64(low: number, high: number): bigint {
  words[LOW] = low;
  words[HIGH] = high;
  return uint64[0];
}

/** Converts an int64 to the codecs' representation, a number saturated at ±(2^53 - 1). */
export function saturate(value: bigint): number {
  const limit = BigInt(Number.MAX_SAFE_INTEGER);
  if (value > limit) return Number.MAX_SAFE_INTEGER;
  return value < -limit ? -Number.MAX_SAFE_INTEGER : Number(value);
}
