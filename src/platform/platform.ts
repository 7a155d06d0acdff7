/**
 * quorate's only interface to the operating system: clock and timers, randomness, disk, network, DNS and logging.
 * Production implements it with Node.js (`src/platform/node/`); the simulator with virtual time, and a disk and network
 * with injected faults (`src/platform/virtual/`). Higher layers do not use `node:fs`, `node:net`, `Date`, `Math.random`
 * or timers directly.
 */
import type { FailpointSlots } from "../base/failpoints.ts";
import type { Clock } from "./clock.ts";
import type { Disk } from "./disk.ts";
import type { Logger } from "./logger.ts";
import type { Network } from "./network.ts";
import type { Random } from "./random.ts";
import type { Resolver } from "./resolver.ts";

export interface Platform {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly network: Network;
  readonly resolver: Resolver;
  readonly log: Logger;
  /** Reads a file that a flag names, which may be a pipe. It blocks. If absent, such files are on `disk`. */
  readonly readUserBytes?: (path: string, bytesMax: number) => Uint8Array;
  /** This member's failpoints. If absent, all are disabled. */
  readonly failpoints?: FailpointSlots;
}
