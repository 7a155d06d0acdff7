/** Warns when file descriptors run short, while there is time to do something about it. Source: etcd server/etcdserver/metrics.go. */
import { openDescriptors, openFileLimit } from "../../http/metrics/runtime-metrics.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Platform } from "../../platform/platform.ts";

const lookEveryMs = 600_000;
/** Of the limit. */
const scarceFrom = 0.8;

/** Looks now and then, until the timer is cancelled. */
export function monitorFileDescriptors({ clock, disk, log }: Pick<Platform, "clock" | "disk" | "log">): Timer {
  const look = (): void => {
    const [used, limit] = [openDescriptors(disk), openFileLimit(disk)];
    if (limit > 0 && used >= limit * scarceFrom) log.warn("80% of file descriptors are used", { used, limit });
  };
  look();
  return clock.setTicker(look, lookEveryMs);
}
