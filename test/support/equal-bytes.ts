/**
 * Runs before every test file, and makes `toEqual` and similar matchers compare byte arrays natively. Vitest compares
 * them property by property, which is very slow.
 */
import { expect } from "vitest";

function bytesAreEqual(a: unknown, b: unknown): boolean | undefined {
  // Leave other types to Vitest, including a Buffer compared with a plain Uint8Array.
  if (!(a instanceof Uint8Array && b instanceof Uint8Array) || a.constructor !== b.constructor) return undefined;
  return Buffer.compare(a, b) === 0;
}

// Test files that share a process also share its equality testers.
const shared = globalThis as { bytesAreComparedAsBytes?: boolean };
if (shared.bytesAreComparedAsBytes !== true) expect.addEqualityTesters([bytesAreEqual]);
shared.bytesAreComparedAsBytes = true;
