/** The state of a cluster that has run for a long time. The simulator and the soak start from it. */
import { maxStreamId } from "../../src/http2/frame.ts";

/** The first value of each quantity, just below 2^31 or 2^32. */
export interface Age {
  readonly revision: number;
  readonly index: number;
  readonly requestSequence: number;
  /** Odd, and below 2^31, where a client must replace its connection. */
  readonly streamId: number;
  readonly monotonicMs: number;
}

/** @param reached - the highest values of a run. @returns the quantities that have not crossed their boundary. */
export function uncrossed(age: Age, reached: Partial<Age>): (keyof Age)[] {
  return (Object.keys(reached) as (keyof Age)[]).filter((name) => {
    const boundary = name === "streamId" ? maxStreamId : Math.ceil(age[name] / 2 ** 31) * 2 ** 31 + 1;
    return (reached[name] ?? 0) < boundary;
  });
}
