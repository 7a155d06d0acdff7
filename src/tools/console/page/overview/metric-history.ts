/** Loads the last hour of metrics once, and then only the newest points. */
import { useRef } from "preact/hooks";
import type { MemberHistory, MetricsHistory } from "../../../diagnosis/types.ts";
import { call } from "../client.ts";
import { type Query, useQuery } from "../query.ts";

const refreshMs = 10_000;
const hourSeconds = 3_600;
/** Covers the interval that was open at the last load. */
const overlapSeconds = 20;

export function useMetricHistory(): Query<MetricsHistory> {
  const last = useRef<{ loadedAt: number; members: readonly MemberHistory[] }>(undefined);
  const load = async (signal: AbortSignal): Promise<MetricsHistory> => {
    const [old, loadedAt] = [last.current, Date.now()];
    const seconds = old === undefined ? hourSeconds : Math.ceil(Math.abs(loadedAt - old.loadedAt) / 1000);
    const history = await call("metrics", { seconds: seconds + overlapSeconds }, signal);
    const members = history.members.map((member) => {
      const before = old?.members.find(({ name }) => name === member.name);
      return before === undefined ? member : joined(before, member);
    });
    // Load everything again after a member has not responded: it may have kept its points meanwhile.
    last.current = { loadedAt: history.members.every(({ points }) => points.length > 0) ? loadedAt : 0, members };
    return { ...history, members };
  };
  return useQuery("metrics", load, { refresh: refreshMs });
}

function joined(before: MemberHistory, { name, source, points }: MemberHistory): MemberHistory {
  if (points.length === 0) return before;
  const startAt = points[0].at - points[0].seconds * 1000;
  const oldestAt = points[points.length - 1].at - hourSeconds * 1000;
  // The middle of an interval is compared, because its bounds are not exact.
  const older = before.points.filter(({ at, seconds }) => at > oldestAt && at - seconds * 500 < startAt);
  return { name, source, points: [...older, ...points] };
}
