/** What the pure parts decide, without a cluster. */
import { expect, test } from "vitest";
import type { SpaceReport } from "../../peer/space-handler.ts";
import { type CompactionNeed, historyToKeepMs, revisionToCompact } from "./compaction-rule.ts";
import { DisarmRule } from "./disarm-rule.ts";
import { keeperOf, type KnownMember } from "./member-space.ts";
import { cheaperWay, nextToReclaim, restAfter, wantsToReclaim } from "./reclaim-rule.ts";
import { RevisionHistory } from "./revision-history.ts";

const minute = 60_000;

function member(id: bigint, share: number, changes: Partial<SpaceReport> = {}): KnownMember {
  const space = {
    size: share * 100,
    inUse: share * 50,
    limit: 100,
    reclaim: "none",
    oldRevision: 0,
    ...changes,
  } as const;
  return { id, kind: "ours", space, silentMs: 0 };
}

const silent = (id: bigint, silentMs: number): KnownMember => ({ id, kind: "away", silentMs });

test("the leader looks after the space; when it is Go's etcd, our member with the lowest id does", () => {
  const go: KnownMember = { id: 1n, kind: "go", silentMs: 0 };
  expect(keeperOf([go, member(3n, 0), member(2n, 0)], 3n)).toBe(3n);
  expect(keeperOf([go, member(3n, 0), member(2n, 0)], 1n)).toBe(2n);
  const down: KnownMember = { id: 2n, kind: "ours", silentMs: 5_000 };
  expect(keeperOf([go, member(3n, 0), down], 1n), "it was ours, and does not answer").toBe(3n);
  expect(keeperOf([silent(1n, 0), member(3n, 0)], 1n), "it may only be slow").toBe(1n);
});

test("history is compacted when it is old, and there is need", () => {
  const need: CompactionNeed = {
    isArmed: false,
    usedShare: 0.5,
    minutesLeft: undefined,
    isOverdue: false,
    compactRevision: 100,
    currentRevision: 1_000,
    oldRevision: 700,
    autoCompaction: { mode: "off" },
  };
  expect(revisionToCompact(need)).toBeUndefined();
  expect(revisionToCompact({ ...need, usedShare: 0.92 }), "somebody compacts").toBeUndefined();
  expect(revisionToCompact({ ...need, usedShare: 0.92, isOverdue: true })).toBe(700);
  expect(revisionToCompact({ ...need, usedShare: 0.98 })).toBe(700);
  expect(revisionToCompact({ ...need, usedShare: 0.75, minutesLeft: 0.5 }), "it fills quickly").toBe(700);
  expect(revisionToCompact({ ...need, minutesLeft: 0.5 }), "there is much room").toBeUndefined();
  const armed = { ...need, isArmed: true };
  expect(revisionToCompact(armed)).toBe(700);
  expect(revisionToCompact({ ...armed, compactRevision: 700 }), "nothing to gain").toBeUndefined();
  expect(revisionToCompact({ ...armed, oldRevision: 0 }), "nothing is known to be old").toBeUndefined();
  const autoCompaction = { mode: "revision", retentionRevisions: 500 } as const;
  expect(revisionToCompact({ ...armed, autoCompaction })).toBe(500);
  expect(historyToKeepMs(10 * minute, { mode: "periodic", retentionMs: 60 * minute })).toBe(60 * minute);
  expect(historyToKeepMs(10 * minute, { mode: "off" })).toBe(10 * minute);
});

test("a revision is old when it was the newest ten minutes ago, and not before", () => {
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

test("a compaction is overdue after two usual intervals, and never where nobody compacts", () => {
  const history = new RevisionHistory(10 * minute);
  history.observe(0, 10, -1);
  expect(history.isCompactionOverdue(1_000 * minute)).toBe(false);
  history.observe(5 * minute, 20, 10);
  expect(history.isCompactionOverdue(14 * minute), "five minutes are usual until it is known better").toBe(false);
  expect(history.isCompactionOverdue(15 * minute)).toBe(true);
  history.observe(65 * minute, 30, 20);
  expect(history.isCompactionOverdue(184 * minute)).toBe(false);
  expect(history.isCompactionOverdue(185 * minute)).toBe(true);
});

test("free pages are given back from 80 % on, with rests between, and sooner while the alarm is raised", () => {
  const need = { nowMs: 100 * minute, size: 85, inUse: 60, limit: 100, isArmed: false, last: undefined };
  expect(wantsToReclaim(need)).toBe(true);
  expect(wantsToReclaim({ ...need, size: 79 })).toBe(false);
  expect(wantsToReclaim({ ...need, size: 79, isArmed: true })).toBe(true);
  expect(wantsToReclaim({ ...need, inUse: 80 }), "not worth the work").toBe(false);
  expect(wantsToReclaim({ ...need, limit: Infinity })).toBe(false);
  const last = { way: "copy", endedMs: 99 * minute, tookMs: 6_000, failures: 0 } as const;
  expect(wantsToReclaim({ ...need, last })).toBe(false);
  expect(wantsToReclaim({ ...need, last: { ...last, tookMs: 3_000 } })).toBe(true);
  expect(wantsToReclaim({ ...need, last, isArmed: true }), "nobody can write anyway").toBe(true);
});

test("a file rests after it was copied, and longer after each failure", () => {
  expect(restAfter({ way: "copy", tookMs: 30_000, failures: 0 }, false)).toBe(10 * minute);
  expect(restAfter({ way: "copy", tookMs: 30_000, failures: 0 }, true)).toBe(minute);
  expect(restAfter({ way: "move", tookMs: 30_000, failures: 0 }, false)).toBe(10_000);
  const rests = [1, 2, 3, 9].map((failures) => restAfter({ way: "copy", tookMs: 0, failures }, true) / minute);
  expect(rests).toEqual([1, 2, 4, 32]);
});

test("pages move beside traffic; the file is copied while nobody can write, if there is room for it", () => {
  const costs = { isArmed: false, isStuck: false, hasRoomForCopy: true, bytesToMove: 50, bytesToCopy: 60 };
  expect(cheaperWay(costs)).toBe("move");
  expect(cheaperWay({ ...costs, isArmed: true })).toBe("copy");
  expect(cheaperWay({ ...costs, isArmed: true, hasRoomForCopy: false })).toBe("move");
  expect(cheaperWay({ ...costs, isArmed: true, bytesToMove: 1 })).toBe("move");
  expect(cheaperWay({ ...costs, isStuck: true }), "a value fits into no gap").toBe("copy");
  expect(cheaperWay({ ...costs, isStuck: true, hasRoomForCopy: false })).toBe("move");
});

test("one member at a time gives pages back: the fullest follower first, the leader last", () => {
  const wanted = { reclaim: "wanted" } as const;
  const members = [member(1n, 0.95, wanted), member(2n, 0.8, wanted), member(3n, 0.9, wanted), silent(4n, 0)];
  expect(nextToReclaim(members, 1n)?.id).toBe(3n);
  expect(nextToReclaim([members[0], member(2n, 0.4)], 1n)?.id).toBe(1n);
  expect(nextToReclaim([...members, member(5n, 0.9, { reclaim: "running" })], 1n)).toBeUndefined();
  expect(nextToReclaim([member(1n, 0.9)], 1n)).toBeUndefined();
});

/** @returns after how many minutes the alarm may end; undefined: not within an hour. */
function minutesUntilOver(rule: DisarmRule, members: (nowMs: number) => KnownMember[], fromMs = 0): number | undefined {
  for (let second = 0; second <= 3_600; second++) {
    const nowMs = fromMs + second * 1_000;
    if (rule.isOver(nowMs, true, members(nowMs - fromMs))) return second / 60;
  }
  return undefined;
}

test("the alarm ends when all members have been below 70 % for a minute", () => {
  expect(minutesUntilOver(new DisarmRule(), () => [member(1n, 0.6), member(2n, 0.3)])).toBe(1);
  const late = (nowMs: number) => [member(1n, nowMs < 2 * minute ? 0.95 : 0.6), member(2n, 0.3)];
  expect(minutesUntilOver(new DisarmRule(), late)).toBe(3);
  expect(minutesUntilOver(new DisarmRule(), () => [member(1n, 0.95)])).toBeUndefined();
  expect(new DisarmRule().isOver(0, false, [])).toBe(false);
});

test("where live data takes more, it ends after five minutes with nothing left to free", () => {
  expect(minutesUntilOver(new DisarmRule(), () => [member(1n, 0.85)])).toBe(5);
  expect(minutesUntilOver(new DisarmRule(), () => [member(1n, 0.85, { reclaim: "wanted" })])).toBeUndefined();
});

test("a member that is away holds the alarm for five minutes, not for ever", () => {
  expect(minutesUntilOver(new DisarmRule(), (nowMs) => [member(1n, 0.5), silent(2n, nowMs)])).toBe(6);
});

test("an alarm that comes back at once ends later each time", () => {
  const rule = new DisarmRule();
  const calm = () => [member(1n, 0.5)];
  const waits: (number | undefined)[] = [];
  let nowMs = 0;
  for (let round = 0; round < 7; round++) {
    const wait = minutesUntilOver(rule, calm, nowMs);
    waits.push(wait);
    nowMs += (wait ?? 0) * minute;
    rule.disarmed(nowMs);
    nowMs += 1_000;
  }
  expect(waits).toEqual([1, 2, 4, 8, 16, 16, 16]);
  rule.isOver(nowMs, false, calm());
  expect(minutesUntilOver(rule, calm, nowMs + 30 * minute), "it was quiet for long").toBe(1);
});
