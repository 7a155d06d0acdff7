/** A WAL on its own volume. A member rejects no write for that volume's sake, and exits when it is full. */
import { type Observation, volumeFreeBytesOf } from "../observation.ts";
import { size } from "../text.ts";
import { change, type Draft, hostOf, inspect } from "./remedies.ts";

const segmentBytes = 64_000_000;
const freeBytesMin = 4 * segmentBytes;

export function checkWalVolumes({ members }: Observation): Draft[] {
  return members.flatMap((member): Draft[] => {
    const freeBytes = member.metrics?.value("quorate_space_wal_volume_free_bytes") ?? Infinity;
    // The finding for the data volume covers a WAL on that volume.
    const isDataVolume =
      Math.abs(volumeFreeBytesOf(member) - freeBytes) < segmentBytes && volumeFreeBytesOf(member) < freeBytesMin;
    if (freeBytes >= freeBytesMin || isDataVolume) return [];
    return [
      {
        check: "space",
        severity: freeBytes < segmentBytes && !member.isLearner ? "critical" : "warning",
        summary: `The WAL volume of ${member.name} has only ${size(freeBytes)} free`,
        members: [member.name],
        evidence: [`a WAL segment takes ${size(segmentBytes)}, and the member exits when a WAL write fails`],
        advice: "Enlarge the volume of --wal-dir, or remove other files from it.",
        steps: [
          inspect(hostOf(member), "Find the volume that holds the member's --wal-dir.", "df -h"),
          change(
            "low",
            hostOf(member),
            "Enlarge the volume, or move other files away.",
            "Never delete a WAL file: the member would not start.",
          ),
        ],
      },
    ];
  });
}
