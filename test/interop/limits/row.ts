/** One row of the table of limits. */
import type { Setup, Target } from "./target.ts";

export const KiB = 1024;
export const MiB = 1024 * KiB;
/** Makes the client budget 32 MiB. */
export const smallMemoryLimit = "128MiB";
export const timedOut = /request timed out|deadline exceeded/;
export const overloaded = /too many requests|request timed out|deadline exceeded/;

export interface Row extends Setup {
  readonly name: string;
  /** In the unit of `run`'s amount. */
  readonly limit: number;
  /** The multiples of the limit to run. Default: just above it, and ten times. */
  readonly factors?: readonly number[];
  /** Its first factor is part of the default CI run. */
  readonly isQuick?: boolean;
  /** Both servers fail with this error. */
  readonly sharedError?: RegExp;
  /** quorate may fail with this error (alternatives are separated by `|`), which the row of this name in docs/reference/limits.md must quote. */
  readonly ownError?: string;
  /** The row of that page, if its name differs. */
  readonly documentedAs?: string;
  /** At least one call must get `ownError`. */
  readonly requiresOwnError?: boolean;
  /** Upstream may fail with this error where quorate must not. */
  readonly upstreamError?: RegExp;
  /** Rejects unless the client got everything that it requested. */
  run(target: Target, amount: number): Promise<unknown>;
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

/** Waits for every call, so that one that never ends is noticed. Rejects with each distinct error on its own line. */
export async function concurrently(count: number, start: (index: number) => Promise<unknown>): Promise<void> {
  const results = await Promise.allSettled(times(count, start));
  const errors = new Set(results.flatMap((result) => (result.status === "rejected" ? String(result.reason) : [])));
  if (errors.size > 0) throw new Error([...errors].join("\n"));
}
