/** The Node binding of the platform: the process' own clock, generator, files and sockets. */
import type { FailpointSlots } from "../../base/failpoints.ts";
import type { Logger } from "../logger.ts";
import type { Platform } from "../platform.ts";
import { NodeClock } from "./clock.ts";
import { NodeDisk } from "./disk.ts";
import { NodeNetwork } from "./network.ts";
import { NodeRandom } from "./random.ts";
import { NodeResolver } from "./resolver.ts";

export { failpointsOfProcess } from "./failpoints.ts";
export { comeFirst } from "./priority.ts";
export { showAsProgram } from "./program-name.ts";
export { ProcessHold } from "./process-hold.ts";
export { createStderrLogger } from "./stderr-logger.ts";

export interface NodePlatformOptions {
  readonly log: Logger;
  readonly failpoints?: FailpointSlots;
  /**
   * Its timers and sockets do their work as long as something else keeps the process alive ({@link ProcessHold}), and no
   * thread outlives what is done with it. Default false.
   */
  readonly isBackground?: boolean;
}

export function createNodePlatform(options: NodePlatformOptions): Platform {
  const { log, failpoints, isBackground = false } = options;
  const resolver = new NodeResolver();
  return {
    clock: new NodeClock(isBackground),
    random: new NodeRandom(),
    disk: new NodeDisk(log.withCaller("platform/node/disk.ts"), !isBackground),
    network: new NodeNetwork(isBackground, resolver),
    resolver,
    log,
    ...(failpoints === undefined ? {} : { failpoints }),
  };
}
