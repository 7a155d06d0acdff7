/** `quorate_space_*`: requests rejected for lack of space, and the actions that the member took to free space. */
import type { Member } from "../../server/contract/member.ts";
import type { SpaceCounters } from "../../server/contract/space.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerSpaceMetrics(registry: MetricsRegistry, member: Pick<Member, "spaceCounters">): void {
  const counter = (name: string, help: string, value: (counters: SpaceCounters) => number): void =>
    registry.counter(`quorate_space_${name}`, help, () => value(member.spaceCounters));
  counter(
    "refused_requests_total",
    "Total number of requests rejected because the database or its volume is full.",
    ({ rejected }) => rejected,
  );
  counter(
    "compactions_total",
    "Total number of compactions that this member started to free space.",
    ({ compactions }) => compactions,
  );
  counter(
    "alarms_disarmed_total",
    "Total number of NOSPACE alarms that this member disarmed.",
    ({ disarmed }) => disarmed,
  );
  counter(
    "reclaimed_bytes_total",
    "Total bytes of free database pages returned to the file system.",
    ({ reclaimedBytes }) => reclaimedBytes,
  );
  registry.gauge(
    "quorate_space_volume_free_bytes",
    "Free space on the data volume, if the file system reports it.",
    () => {
      const { volumeFreeBytes } = member.spaceCounters;
      return volumeFreeBytes === undefined ? [] : [{ value: volumeFreeBytes }];
    },
  );
  registry.gauge(
    "quorate_space_wal_volume_free_bytes",
    "Free space on the volume of the WAL, if the file system reports it.",
    () => {
      const { walVolumeFreeBytes } = member.spaceCounters;
      return walVolumeFreeBytes === undefined ? [] : [{ value: walVolumeFreeBytes }];
    },
  );
}
