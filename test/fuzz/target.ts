/** The fuzz target interface and helpers for targets. */
import { InvariantError } from "../../src/base/assert.ts";

export interface FuzzTarget {
  readonly name: string;
  /** Valid inputs to mutate. */
  corpus(): Promise<Uint8Array[]> | Uint8Array[];
  /** @throws an error that {@link isExpectedError} accepts. Any other error is a bug. */
  run(input: Uint8Array): void | Promise<void>;
  isExpectedError(error: unknown): boolean;
  readonly bytesMax?: number;
}

export const isInstanceOf =
  (...classes: (abstract new (...args: never[]) => Error)[]) =>
  (error: unknown): boolean =>
    classes.some((type) => error instanceof type);

/** Any error with a user-facing message: all except TypeError, RangeError and failed assertions. */
export const isUserFacingError = (error: unknown): boolean =>
  error instanceof Error &&
  !(error instanceof TypeError || error instanceof RangeError || error instanceof InvariantError);

/** The first byte selects one of `choices`, and the rest is its input. */
export function splitSelector<T>(choices: readonly T[], input: Uint8Array): [T, Uint8Array] {
  return [choices[(input[0] ?? 0) % choices.length], input.subarray(1)];
}

export const withSelector = (selector: number, bytes: Uint8Array): Uint8Array =>
  Buffer.concat([Uint8Array.of(selector), bytes]);
export const text = (value: string): Uint8Array => Buffer.from(value);
