/**
 * Kills real processes at every failpoint of a write, a compaction, a defragmentation and a snapshot installation, and
 * at random times during such work.
 */
import { setTimeout } from "node:timers/promises";
import { test } from "vitest";
import type { FailpointName } from "../../src/base/failpoints.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import {
  compact,
  defragment,
  killDefragInEach,
  killInEach,
  killReceiverInEach,
  saveSnapshot,
  type Work,
} from "./killed-member.ts";

/** Failpoints that a continuous write load eventually reaches. */
const writePoints: FailpointName[] = [
  "raftBeforeSave",
  "walBeforeSync",
  "walAfterSync",
  "raftAfterSave",
  "raftBeforeAdvance",
  "raftBeforeLeaderSend",
  "beforeApplyOneEntryNormal",
  "beforeWritebackBuf",
  "afterWritebackBuf",
  "commitBeforePreCommitHook",
  "commitAfterPreCommitHook",
  "beforeStartDBTxn",
  "afterStartDBTxn",
  "beforeCommit",
  "afterCommit",
  "raftBeforeWALSaveSnaphot",
];
const compactionPoints: FailpointName[] = [
  "compactBeforeCommitScheduledCompact",
  "compactAfterCommitScheduledCompact",
  "compactBeforeCommitBatch",
  "compactAfterCommitBatch",
  "compactBeforeSetFinishedCompact",
  "compactAfterSetFinishedCompact",
];
const defragPoints: FailpointName[] = ["defragBeforeCopy", "defragBeforeRename"];
const snapshotPoints: FailpointName[] = [
  "raftBeforeSaveSnap",
  "raftBeforeWALSaveSnaphot",
  "raftAfterSaveSnap",
  "applyBeforeOpenSnapshot",
  "applyAfterOpenSnapshot",
  "raftAfterWALRelease",
  "raftBeforeApplySnap",
  "raftAfterApplySnap",
];

test("a member recovers from a crash at every failpoint of a write", () =>
  killInEach(writePoints.map((point) => ({ what: point, point }))));

test("a member recovers from a crash at every failpoint of a compaction and a defragmentation, under write load", () =>
  killInEach([
    ...compactionPoints.map((point) => ({ what: point, point, work: compact })),
    ...defragPoints.map((point) => ({ what: point, point, work: defragment })),
  ]));

test("a member recovers from SIGKILL up to 20 ms into a compaction, a defragmentation or a snapshot", () => {
  const random = new SeededRandom(1);
  /** Kills the member at a random time during the work. */
  const killedIn =
    (work: Work): Work =>
    async (client, server) => {
      const working = work(client, server).catch(() => undefined);
      await setTimeout(random.float() * 20);
      server.signal("SIGKILL");
      await working;
    };
  const works = { compaction: compact, defragmentation: defragment, snapshot: saveSnapshot };
  const rounds = Object.entries(works).flatMap(([name, work]) =>
    [1, 2, 3].map((number) => ({ what: `${name} ${number}`, work: killedIn(work) })),
  );
  return killInEach(rounds);
});

test("a crash of etcdutl defrag at any failpoint keeps the old file, and the next start removes the temporary file", () =>
  killDefragInEach(defragPoints));

test("a follower that crashes at any failpoint of a snapshot installation catches up and matches its peers", () =>
  killReceiverInEach(snapshotPoints));
