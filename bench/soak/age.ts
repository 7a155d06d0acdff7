/** Every soak run starts old, and crosses these boundaries in its first minute at the default rate. */
import type { Age } from "../../sim/age/age.ts";

export const age: Age = {
  revision: 2 ** 32 - 3_000,
  index: 2 ** 31 - 4_000,
  requestSequence: 2 ** 32 - 2_000,
  streamId: 2 ** 31 - 301,
  monotonicMs: 2 ** 31 - 45_000,
};

/** The first connections of a process are its long-lived ones. Observing every connection would be a leak. */
export const oldCountersMax = 64;
