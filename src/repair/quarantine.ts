/**
 * Corrupt files are renamed, never deleted: `db.20261225T101112Z.broken`. The timestamp also records the last repair,
 * because a member that is corrupted repeatedly needs a new disk, not another copy.
 */
import type { Clock } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";

const repairIntervalMs = 24 * 3_600_000;

/** The quarantine name of `name`, with the current time. */
export function brokenName(name: string, clock: Clock): string {
  return `${name}.${new Date(clock.now()).toISOString().replace(/[-:]|\.\d+/g, "")}.broken`;
}

/** @returns a file that was quarantined within the last day, if any. */
export function quarantinedToday(disk: Disk, directory: string, name: string, clock: Clock): string | undefined {
  if (!disk.exists(directory)) return undefined;
  return disk.list(directory).find((entry) => {
    const [, date, time] = entry.startsWith(`${name}.`) ? (/\.(\d{8})T(\d{6})Z\.broken$/.exec(entry) ?? []) : [];
    if (date === undefined) return false;
    const at = Date.parse(`${date.replace(/(....)(..)(..)/, "$1-$2-$3")}T${time.replace(/(..)(..)(..)/, "$1:$2:$3")}Z`);
    return clock.now() - at < repairIntervalMs;
  });
}
