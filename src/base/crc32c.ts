/**
 * CRC-32C (Castagnoli), the checksum of etcd's WAL, `.snap` files and hashes: reflected polynomial 0x82F63B78, initial
 * value and final xor 0xFFFFFFFF. Incremental like Go's `crc32.Update`: the checksum of a concatenation is
 * `update(update(0, a), b)`.
 *
 * Uses slicing-by-16: sixteen tables process sixteen bytes per iteration, and only a quarter of the lookups depend on
 * the previous iteration. See M. Kounavis and F. Berry, "A Systematic Approach to Building High Performance
 * Software-Based CRC Generators" (2005). Measured at about 1.3 GB/s. Inputs of 256 bytes or more use WebAssembly
 * (crc32c-kernel.ts): 2 GB/s, and 8 GB/s from about 50 kB.
 */
import { Crc32cKernel } from "./crc32c-kernel.ts";

const POLYNOMIAL = 0x82f6_3b78;
const SLICES = 16;
/** For shorter inputs, the call into WebAssembly costs more than it saves. */
const KERNEL_BYTES_MIN = 256;

/** `tables[256 * k + byte]`: what `byte`, followed by k zero bytes, adds to the checksum. */
const tables = buildTables();
const indexOfTopByte = buildTopByteIndex();
/** Undefined until first use; null if WebAssembly is unavailable. */
let kernel: Crc32cKernel | null | undefined;

/** Updates `crc` (initially 0) with `[start, end)` of `bytes`. @returns an unsigned 32-bit number. */
export function updateCrc32c(crc: number, bytes: Uint8Array, start = 0, end: number = bytes.length): number {
  if (end - start < KERNEL_BYTES_MIN) return updateShort(crc, bytes, start, end);
  if (kernel === undefined) kernel = Crc32cKernel.load(tables) ?? null;
  if (kernel === null) return updateShort(crc, bytes, start, end);
  const middle = Crc32cKernel.endOfSteps(start, end);
  return updateShort(kernel.update(crc, bytes, start, middle), bytes, middle, end);
}

function updateShort(crc: number, bytes: Uint8Array, start: number, end: number): number {
  const table = tables;
  let value = ~crc;
  let position = start;
  for (const last = end - SLICES; position <= last; position += SLICES) {
    value ^= bytes[position] | (bytes[position + 1] << 8) | (bytes[position + 2] << 16) | (bytes[position + 3] << 24);
    value =
      table[0xf00 | (value & 0xff)] ^
      table[0xe00 | ((value >>> 8) & 0xff)] ^
      table[0xd00 | ((value >>> 16) & 0xff)] ^
      table[0xc00 | (value >>> 24)] ^
      table[0xb00 | bytes[position + 4]] ^
      table[0xa00 | bytes[position + 5]] ^
      table[0x900 | bytes[position + 6]] ^
      table[0x800 | bytes[position + 7]] ^
      table[0x700 | bytes[position + 8]] ^
      table[0x600 | bytes[position + 9]] ^
      table[0x500 | bytes[position + 10]] ^
      table[0x400 | bytes[position + 11]] ^
      table[0x300 | bytes[position + 12]] ^
      table[0x200 | bytes[position + 13]] ^
      table[0x100 | bytes[position + 14]] ^
      table[bytes[position + 15]];
  }
  for (; position < end; position++) value = table[(value ^ bytes[position]) & 0xff] ^ (value >>> 8);
  return ~value >>> 0;
}

/** The inverse of {@link updateCrc32c}: the checksum before `[start, end)` of `bytes` was added to give `crc`. */
export function revertCrc32c(crc: number, bytes: Uint8Array, start = 0, end: number = bytes.length): number {
  let value = ~crc;
  for (let position = end - 1; position >= start; position--) {
    // The top byte comes only from the table, and each table entry has a different top byte.
    const index = indexOfTopByte[value >>> 24];
    value = ((value ^ tables[index]) << 8) | (index ^ bytes[position]);
  }
  return ~value >>> 0;
}

/** The checksum of a concatenation, from the checksums of its two parts. */
export function combineCrc32c(first: number, second: number, secondLength: number): number {
  let shifted = first;
  // Each byte multiplies by x^8. The top bit is the coefficient of x^0.
  let power = 1 << 23;
  for (let rest = secondLength; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) shifted = multiply(shifted, power);
    power = multiply(power, power);
  }
  return (shifted ^ second) >>> 0;
}

/** The product of two polynomials, modulo {@link POLYNOMIAL}. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = 31, term = b; bit >= 0; bit--) {
    if (((a >>> bit) & 1) === 1) product ^= term;
    term = (term & 1) === 1 ? (term >>> 1) ^ POLYNOMIAL : term >>> 1;
  }
  return product;
}

function buildTopByteIndex(): Uint8Array {
  const result = new Uint8Array(256);
  for (let index = 0; index < 256; index++) result[tables[index] >>> 24] = index;
  return result;
}

function buildTables(): Int32Array {
  const result = new Int32Array(256 * SLICES);
  for (let byte = 0; byte < 256; byte++) {
    let value = byte;
    for (let bit = 0; bit < 8; bit++) value = (value & 1) === 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
    result[byte] = value;
  }
  for (let index = 256; index < result.length; index++) {
    const shorter = result[index - 256];
    result[index] = (shorter >>> 8) ^ result[shorter & 0xff];
  }
  return result;
}
