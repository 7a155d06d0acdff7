/**
 * Kills real processes at one failpoint of each kind. `kill-points.long.test.ts` covers every failpoint, and random
 * times.
 */
import { test } from "vitest";
import { defaultTimeoutMs } from "../support/process.ts";
import { compact, defragment, killDefragInEach, killInEach, killReceiverInEach } from "./killed-member.ts";

const options = { timeout: 4 * defaultTimeoutMs };

test(
  "a member recovers from a crash around a WAL fsync, in a commit, a compaction and a defragmentation",
  options,
  () =>
    killInEach([
      { what: "before the WAL fsync", point: "walBeforeSync" },
      { what: "after the WAL fsync", point: "raftAfterSave" },
      { what: "in a commit", point: "commitAfterPreCommitHook" },
      { what: "in a compaction", point: "compactAfterCommitBatch", work: compact },
      { what: "in a defragmentation", point: "defragBeforeRename", work: defragment },
    ]),
);

test(
  "a crash of etcdutl defrag before its rename keeps the old file, and the next start removes the temporary file",
  options,
  () => killDefragInEach(["defragBeforeRename"]),
);

test("a follower that crashes while it installs a snapshot catches up", options, () =>
  killReceiverInEach(["applyAfterOpenSnapshot"]),
);
