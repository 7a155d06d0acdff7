/** Recognizes timelines that repeat another one's history: two members may each start a timeline when the store is slow. */
import type { Segment } from "../../backup/repository/keys.ts";
import { downloadSegment, openSegment } from "../../backup/repository/read-segment.ts";
import type { Repository } from "../../backup/repository/repository.ts";
import { fingerprintOf } from "../../backup/repository/segment.ts";
import { listSegments } from "../../backup/repository/timeline.ts";
import type { TimelineSummary } from "./timeline-summary.ts";

/** Whether `longer` holds the last entry of `shorter`, and with it the same history up to that entry. */
export async function includesHistory(
  repository: Repository,
  longer: TimelineSummary,
  shorter: TimelineSummary,
): Promise<boolean> {
  const { head, last, timeline } = shorter;
  if (head === undefined || timeline.clusterId !== longer.timeline.clusterId || last.index > longer.last.index)
    return false;
  for await (const segment of listSegments(repository.store, longer.timeline.id, head.index)) {
    if (segment.index === head.index) return segment.fingerprint === head.fingerprint;
    return segment.first <= head.index && holdsEntry(repository, longer.timeline.id, segment, head);
  }
  return false;
}

/** A segment that cannot be read or decrypted proves nothing. */
async function holdsEntry(repository: Repository, timeline: string, segment: Segment, head: Segment): Promise<boolean> {
  try {
    const { entries } = await openSegment(repository, timeline, segment, await downloadSegment(repository, segment));
    return fingerprintOf(entries[head.index - segment.first]) === head.fingerprint;
  } catch {
    return false;
  }
}
