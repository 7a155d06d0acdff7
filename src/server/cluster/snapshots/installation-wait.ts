/**
 * Keeps a received snapshot from Raft while an earlier one is being installed. Raft would accept and queue every one, so a
 * member that waits for its disk would fill it with databases.
 */
import { sleep } from "../../../platform/sleep.ts";
import type { MemberContext } from "../../consensus/member-context.ts";

/** The leader sends the database again as soon as it is rejected, so this also paces the transfers. */
const WAIT_MS_MAX = 30_000;

/** @throws {Error} if the installation takes too long or the member stops. */
export async function waitForInstallation({
  consensus,
  applied,
  platform,
  config,
  lifecycle,
}: MemberContext): Promise<void> {
  const { clock } = platform;
  const deadlineMs = clock.monotonic() + WAIT_MS_MAX;
  while (consensus.node.firstIndex > applied.index + 1) {
    if (lifecycle.isStopping || clock.monotonic() >= deadlineMs)
      throw new Error("an earlier snapshot is being installed");
    await sleep(clock, config.heartbeatIntervalMs);
  }
}
