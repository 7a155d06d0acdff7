/**
 * Kills real processes at every failpoint of a write, a compaction, a defragmentation and a snapshot installation, and
 * at random times during such work.
 */
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import type { FailpointName } from "../../src/base/failpoints.ts";
import { methods } from "../../src/client/methods.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs } from "../support/process.ts";
import {
  compact,
  defragment,
  killDefragInEach,
  killInEach,
  killReceiverInEach,
  type RunningServer,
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

interface Timing {
  /** From the server's first evidence of the work to the kill. */
  readonly delayMs: number;
  /** Blocks the work before its end, so that the kill interrupts it however late the kill is. */
  readonly isHeld: boolean;
}

/** Kills the member during work that passes the failpoints `first` and `last`. */
function killedBetween(first: FailpointName, last: FailpointName, work: Work, { delayMs, isHeld }: Timing): Work {
  return async (running, checkedRevision) => {
    await running.arm(first, "off");
    if (isHeld) await running.arm(last, 'sleep("1h")');
    const killing = killAfter(running, first, delayMs);
    const working = work(running, checkedRevision).then(
      () => expect(isHeld, `the work finished without reaching ${last}`).toBe(false),
      (cause: unknown) => {
        throw running.server.child.killed ? cause : new Error("the work failed before the kill", { cause });
      },
    );
    await Promise.all([killing, working]);
  };
}

async function killAfter(running: RunningServer, point: FailpointName, delayMs: number): Promise<void> {
  await eventually(`the work reaches ${point}`, () => running.server.hasExited || running.hasReached(point), {
    pauseMs: 1,
  });
  await setTimeout(delayMs);
  expect(running.server.hasExited).toBe(false);
  running.server.signal("SIGKILL");
}

/** A snapshot has no failpoint. It is held by flow control, once the database exceeds the stream's window of 4 MiB. */
function killedInSnapshot({ delayMs, isHeld }: Timing): Work {
  return async ({ client, server }) => {
    if (isHeld) await Promise.all(Array.from({ length: 6 }, () => put(client, "padding", new Uint8Array(1 << 20))));
    const stream = await client.open(methods.snapshot, { timeoutMs: defaultTimeoutMs });
    await stream.send({});
    stream.halfClose();
    for await (const { blob } of stream) {
      expect(blob.length).toBeGreaterThan(0);
      if (server.hasExited) continue;
      await setTimeout(delayMs);
      await server.kill();
    }
    expect(server.child.killed, "the server sent a part of the snapshot").toBe(true);
    expect(isHeld, "the snapshot finished despite flow control").toBe(false);
  };
}

test("a member recovers from SIGKILL up to 20 ms into a compaction, a defragmentation or a snapshot", () => {
  const random = new SeededRandom(1);
  const works: Record<string, (timing: Timing) => Work> = {
    compaction: (timing) =>
      killedBetween("compactBeforeCommitBatch", "compactAfterSetFinishedCompact", compact, timing),
    defragmentation: (timing) => killedBetween("defragBeforeCopy", "defragBeforeRename", defragment, timing),
    snapshot: killedInSnapshot,
  };
  const rounds = Object.entries(works).flatMap(([name, killedIn]) =>
    [1, 2, 3].map((number) => ({
      what: `${name} ${number}`,
      work: killedIn({ delayMs: random.float() * 20, isHeld: number === 3 }),
    })),
  );
  return killInEach(rounds);
});

test("a crash of etcdutl defrag at any failpoint keeps the old file, and the next start removes the temporary file", () =>
  killDefragInEach(defragPoints));

test("a follower that crashes at any failpoint of a snapshot installation catches up and matches its peers", () =>
  killReceiverInEach(snapshotPoints));
