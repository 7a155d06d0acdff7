/** The production platform: the real clock, random generator, file system and sockets. */
import type { FailpointSlots } from "../../base/failpoints.ts";
import { CoalescingClock } from "../coalescing-clock.ts";
import type { Logger } from "../logger.ts";
import type { Platform } from "../platform.ts";
import { NodeClock } from "./clock.ts";
import { NodeDisk } from "./disk.ts";
import { NodeNetwork } from "./network.ts";
import { NodeRandom } from "./random.ts";
import { NodeResolver } from "./resolver.ts";
import { readUserBytes } from "./user-file.ts";

export { failpointsOfProcess } from "./failpoints.ts";
export { raiseEventLoopPriority } from "./priority.ts";
export { dropListedPath, showAsProgram } from "./program-name.ts";
export { ProcessHold } from "./process-hold.ts";
export { createStderrLogger } from "./stderr-logger.ts";

export interface NodePlatformOptions {
  readonly log: Logger;
  readonly failpoints?: FailpointSlots;
  /**
   * If true, timers and sockets do not keep the process alive (see {@link ProcessHold}), and no fsync thread is
   * started. Default false.
   */
  readonly isBackground?: boolean;
  /** For a process that is one server; see {@link CoalescingClock}. Default false. */
  readonly coalescesTickers?: boolean;
}

export function createNodePlatform(options: NodePlatformOptions): Platform {
  const { log, failpoints, isBackground = false } = options;
  const resolver = new NodeResolver();
  const clock = new NodeClock(isBackground);
  return {
    clock: options.coalescesTickers === true ? new CoalescingClock(clock) : clock,
    random: new NodeRandom(),
    disk: new NodeDisk(log.withCaller("platform/node/disk.ts"), !isBackground),
    network: new NodeNetwork(isBackground, resolver),
    resolver,
    log,
    readUserBytes,
    ...(failpoints === undefined ? {} : { failpoints }),
  };
}
