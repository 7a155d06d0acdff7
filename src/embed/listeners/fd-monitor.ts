/** Warns when file descriptors run low. Source: etcd server/etcdserver/metrics.go. */
import { openDescriptors, openFileLimit } from "../../http-api/metrics/runtime-metrics.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Platform } from "../../platform/platform.ts";

const checkIntervalMs = 600_000;
/** Fraction of the limit at which to warn. */
const warnFraction = 0.8;

/** Checks periodically until the returned timer is cancelled. */
export function monitorFileDescriptors({ clock, disk, log }: Pick<Platform, "clock" | "disk" | "log">): Timer {
  const check = (): void => {
    const [used, limit] = [openDescriptors(disk), openFileLimit(disk)];
    if (limit > 0 && used >= limit * warnFraction) log.warn("80% of file descriptors are used", { used, limit });
  };
  check();
  return clock.setTicker(check, checkIntervalMs);
}
