import { setTimeout } from "node:timers/promises";
import { DIAL_BACK_MS } from "../../src/server/cluster/history-check.ts";

/**
 * Call between a bootstrap and the restart of a member with corrupt data. Shortly after a bootstrap, members compare the data
 * of each peer that has not dialed them, as is briefly true of one that restarts. They would isolate it.
 */
export function waitForInitialComparison(): Promise<void> {
  return setTimeout(DIAL_BACK_MS);
}
