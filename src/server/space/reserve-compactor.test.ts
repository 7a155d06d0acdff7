import { expect, test } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { ReserveCompactor } from "./reserve-compactor.ts";

test("writes keep waiting for a finished compaction until its last batch is committed", () => {
  const onCommit: (() => void)[] = [];
  const store = {
    currentRevision: 9,
    compactRevision: 1,
    pendingCompactions: 0,
    usage: { keys: 1, liveBytes: 1, historyRows: 0, historyBytes: 0 },
    whenCompacted: (callback: () => void) => void onCommit.push(callback),
  };
  const compactor = new ReserveCompactor({
    compactable: () => "all",
    reserveBytes: 1_000,
    store,
    log: testPlatform().log,
    isAlarmRaised: () => false,
    compact: () => expect.unreachable(),
  });
  store.compactRevision = 9;
  expect(compactor.canFreeSpace).toBe(true);
  compactor.start();
  for (const callback of onCommit) callback();
  expect(compactor.canFreeSpace).toBe(false);
});
