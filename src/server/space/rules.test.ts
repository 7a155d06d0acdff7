/** Tests the pure space management rules without a cluster. */
import { expect, test } from "vitest";
import type { SpaceReport } from "../../peer/space-handler.ts";
import { type CompactionNeed, historyToKeepMs, revisionToCompact } from "./compaction-rule.ts";
import { DisarmRule } from "./disarm-rule.ts";
import { coordinatorOf, type MemberSpace } from "./member-space.ts";
import { cheaperMethod, nextToReclaim, cooldownAfter, shouldReclaim } from "./reclaim-rule.ts";
import { RevisionHistory } from "./revision-history.ts";

const minute = 60_000;

function member(id: bigint, share: number, changes: Partial<SpaceReport> = {}): MemberSpace {
  const space = {
    size: share * 100,
    inUse: share * 50,
    limit: 100,
    reclaim: "none",
    oldRevision: 0,
    ...changes,
  } as const;
  return { id, kind: "quorate", space, silentMs: 0 };
}

const silent = (id: bigint, silentMs: number): MemberSpace => ({ id, kind: "unreachable", silentMs });

test("the leader coordinates; if it runs upstream etcd, the quorate member with the lowest ID does", () => {
  const upstream: MemberSpace = { id: 1n, kind: "upstream", silentMs: 0 };
  expect(coordinatorOf([upstream, member(3n, 0), member(2n, 0)], 3n)).toBe(3n);
  expect(coordinatorOf([upstream, member(3n, 0), member(2n, 0)], 1n)).toBe(2n);
  const down: MemberSpace = { id: 2n, kind: "quorate", silentMs: 5_000 };
  expect(coordinatorOf([upstream, member(3n, 0), down], 1n), "a quorate member that does not respond is skipped").toBe(
    3n,
  );
  expect(coordinatorOf([silent(1n, 0), member(3n, 0)], 1n), "an unreachable leader may only be slow").toBe(1n);
});

test("old history is compacted only when space is short", () => {
  const need: CompactionNeed = {
    isAlarmRaised: false,
    usedShare: 0.5,
    minutesLeft: undefined,
    isOverdue: false,
    compactRevision: 100,
    currentRevision: 1_000,
    oldRevision: 700,
    autoCompaction: { mode: "off" },
  };
  expect(revisionToCompact(need)).toBeUndefined();
  expect(revisionToCompact({ ...need, usedShare: 0.92 }), "a client compacts regularly").toBeUndefined();
  expect(revisionToCompact({ ...need, usedShare: 0.92, isOverdue: true })).toBe(700);
  expect(revisionToCompact({ ...need, usedShare: 0.98 })).toBe(700);
  expect(revisionToCompact({ ...need, usedShare: 0.75, minutesLeft: 0.5 }), "the quota is filling quickly").toBe(700);
  expect(revisionToCompact({ ...need, minutesLeft: 0.5 }), "usage is still low").toBeUndefined();
  const armed = { ...need, isAlarmRaised: true };
  expect(revisionToCompact(armed)).toBe(700);
  expect(revisionToCompact({ ...armed, compactRevision: 700 }), "nothing to gain").toBeUndefined();
  expect(revisionToCompact({ ...armed, oldRevision: 0 }), "nothing is known to be old").toBeUndefined();
  const autoCompaction = { mode: "revision", retentionRevisions: 500 } as const;
  expect(revisionToCompact({ ...armed, autoCompaction })).toBe(500);
  expect(historyToKeepMs(10 * minute, { mode: "periodic", retentionMs: 60 * minute })).toBe(60 * minute);
  expect(historyToKeepMs(10 * minute, { mode: "off" })).toBe(10 * minute);
});

test("a revision is old only if it was the current revision at least ten minutes ago", () => {
  const history = new RevisionHistory(10 * minute);
  for (let second = 0; second <= 1_200; second++) {
    history.observe(second * 1_000, second, -1);
    const old = history.oldRevision(second * 1_000);
    if (second < 600) expect(old).toBe(0);
    else {
      expect(old).toBeLessThanOrEqual(second - 600);
      expect(old, "samples are seconds apart").toBeGreaterThan(second - 610);
    }
  }
});

test("a compaction is overdue after twice the usual interval, but never in a store that was never compacted", () => {
  const history = new RevisionHistory(10 * minute);
  history.observe(0, 10, -1);
  expect(history.isCompactionOverdue(1_000 * minute)).toBe(false);
  history.observe(5 * minute, 20, 10);
  expect(history.isCompactionOverdue(14 * minute), "the usual interval defaults to five minutes").toBe(false);
  expect(history.isCompactionOverdue(15 * minute)).toBe(true);
  history.observe(65 * minute, 30, 20);
  expect(history.isCompactionOverdue(184 * minute)).toBe(false);
  expect(history.isCompactionOverdue(185 * minute)).toBe(true);
});

test("free pages are reclaimed from 80% of the limit, with a cooldown, and sooner while the alarm is raised", () => {
  const need = { nowMs: 100 * minute, size: 85, inUse: 60, limit: 100, isAlarmRaised: false, last: undefined };
  expect(shouldReclaim(need)).toBe(true);
  expect(shouldReclaim({ ...need, size: 79 })).toBe(false);
  expect(shouldReclaim({ ...need, size: 79, isAlarmRaised: true })).toBe(true);
  expect(shouldReclaim({ ...need, inUse: 80 }), "not worth the work").toBe(false);
  expect(shouldReclaim({ ...need, limit: Infinity })).toBe(false);
  const last = { method: "copy", endedMs: 99 * minute, tookMs: 6_000, failures: 0 } as const;
  expect(shouldReclaim({ ...need, last })).toBe(false);
  expect(shouldReclaim({ ...need, last: { ...last, tookMs: 3_000 } })).toBe(true);
  expect(shouldReclaim({ ...need, last, isAlarmRaised: true }), "writes are blocked anyway").toBe(true);
});

test("the cooldown depends on the duration of a copy, and doubles with each failure", () => {
  expect(cooldownAfter({ method: "copy", tookMs: 30_000, failures: 0 }, false)).toBe(10 * minute);
  expect(cooldownAfter({ method: "copy", tookMs: 30_000, failures: 0 }, true)).toBe(minute);
  expect(cooldownAfter({ method: "move", tookMs: 30_000, failures: 0 }, false)).toBe(10_000);
  const cooldowns = [1, 2, 3, 9].map(
    (failures) => cooldownAfter({ method: "copy", tookMs: 0, failures }, true) / minute,
  );
  expect(cooldowns).toEqual([1, 2, 4, 32]);
});

test("pages are moved under traffic; the file is copied while writes are blocked, if the volume has space", () => {
  const costs = { isAlarmRaised: false, isStuck: false, hasSpaceForCopy: true, bytesToMove: 50, bytesToCopy: 60 };
  expect(cheaperMethod(costs)).toBe("move");
  expect(cheaperMethod({ ...costs, isAlarmRaised: true })).toBe("copy");
  expect(cheaperMethod({ ...costs, isAlarmRaised: true, hasSpaceForCopy: false })).toBe("move");
  expect(cheaperMethod({ ...costs, isAlarmRaised: true, bytesToMove: 1 })).toBe("move");
  expect(cheaperMethod({ ...costs, isStuck: true }), "a value fits into no gap").toBe("copy");
  expect(cheaperMethod({ ...costs, isStuck: true, hasSpaceForCopy: false })).toBe("move");
});

test("one member reclaims at a time: the fullest follower first, the leader last", () => {
  const wanted = { reclaim: "wanted" } as const;
  const members = [member(1n, 0.95, wanted), member(2n, 0.8, wanted), member(3n, 0.9, wanted), silent(4n, 0)];
  expect(nextToReclaim(members, 1n)?.id).toBe(3n);
  expect(nextToReclaim([members[0], member(2n, 0.4)], 1n)?.id).toBe(1n);
  expect(nextToReclaim([...members, member(5n, 0.9, { reclaim: "running" })], 1n)).toBeUndefined();
  expect(nextToReclaim([member(1n, 0.9)], 1n)).toBeUndefined();
});

/** @returns the minutes until the alarm may be disarmed; undefined if that takes more than an hour. */
function minutesUntilDisarm(
  rule: DisarmRule,
  members: (nowMs: number) => MemberSpace[],
  fromMs = 0,
): number | undefined {
  for (let second = 0; second <= 3_600; second++) {
    const nowMs = fromMs + second * 1_000;
    if (rule.shouldDisarm(nowMs, true, members(nowMs - fromMs))) return second / 60;
  }
  return undefined;
}

test("the alarm is disarmed when all members have been below 70% for a minute", () => {
  expect(minutesUntilDisarm(new DisarmRule(), () => [member(1n, 0.6), member(2n, 0.3)])).toBe(1);
  const late = (nowMs: number) => [member(1n, nowMs < 2 * minute ? 0.95 : 0.6), member(2n, 0.3)];
  expect(minutesUntilDisarm(new DisarmRule(), late)).toBe(3);
  expect(minutesUntilDisarm(new DisarmRule(), () => [member(1n, 0.95)])).toBeUndefined();
  expect(new DisarmRule().shouldDisarm(0, false, [])).toBe(false);
});

test("with more live data, the alarm is disarmed after five minutes with nothing left to free", () => {
  expect(minutesUntilDisarm(new DisarmRule(), () => [member(1n, 0.85)])).toBe(5);
  expect(minutesUntilDisarm(new DisarmRule(), () => [member(1n, 0.85, { reclaim: "wanted" })])).toBeUndefined();
});

test("an unreachable member delays disarming by five minutes, not indefinitely", () => {
  expect(minutesUntilDisarm(new DisarmRule(), (nowMs) => [member(1n, 0.5), silent(2n, nowMs)])).toBe(6);
});

test("the wait doubles each time the alarm is raised again right after being disarmed", () => {
  const rule = new DisarmRule();
  const lowUsage = () => [member(1n, 0.5)];
  const waits: (number | undefined)[] = [];
  let nowMs = 0;
  for (let round = 0; round < 7; round++) {
    const wait = minutesUntilDisarm(rule, lowUsage, nowMs);
    waits.push(wait);
    nowMs += (wait ?? 0) * minute;
    rule.disarmed(nowMs);
    nowMs += 1_000;
  }
  expect(waits).toEqual([1, 2, 4, 8, 16, 16, 16]);
  rule.shouldDisarm(nowMs, false, lowUsage());
  expect(minutesUntilDisarm(rule, lowUsage, nowMs + 30 * minute), "a long time without an alarm resets the wait").toBe(
    1,
  );
});
