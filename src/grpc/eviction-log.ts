/** Logs evictions. One stalled process can cause thousands in a burst, so most are only counted. */
import { formatDuration } from "../base/duration.ts";
import type { EvictionListener, EvictionReason } from "../client-budget/client-budget.ts";
import { addressText } from "../platform/address.ts";
import type { Clock } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";

/** At most one line per reason in this time. */
const intervalMs = 5000;

export function evictionLog(log: Logger, clock: Clock): EvictionListener {
  const states = new Map<EvictionReason, { loggedMs: number; suppressed: number }>();
  return ({ kind, remote, tls, path }, reason, heldBytes, stalledMs) => {
    const nowMs = clock.monotonic();
    const state = states.get(reason);
    if (state !== undefined && nowMs - state.loggedMs < intervalMs) return void state.suppressed++;
    states.set(reason, { loggedMs: nowMs, suppressed: 0 });
    log.warn("evicted a client that holds resources needed by others", {
      reason,
      remote: addressText(remote),
      ...(tls?.commonName === undefined ? {} : { "common-name": tls.commonName }),
      ...(kind === "connection" ? { scope: kind } : { scope: kind, method: path }),
      "held-bytes": heldBytes,
      stalled: formatDuration(stalledMs),
      "evictions-not-logged": state?.suppressed ?? 0,
    });
  };
}
