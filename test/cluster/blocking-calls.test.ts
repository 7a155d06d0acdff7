/** A serving member changes no file on the event loop, so a hung disk cannot freeze it. */
import { expect, test, vi } from "vitest";
import type { VirtualDisk } from "../../src/platform/virtual/disk.ts";
import { get, put, readIndex } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

/** The virtual disk performs an asynchronous change inside `after`, but records an fsync when it is requested. */
function recordBlockingChanges(disk: VirtualDisk, calls: string[]): void {
  let isAsynchronous = false;
  const after = disk.after.bind(disk);
  disk.after = (delayMs, action) =>
    after(delayMs, () => {
      isAsynchronous = true;
      try {
        return action();
      } finally {
        isAsynchronous = false;
      }
    });
  const perform = disk.drive.perform.bind(disk.drive);
  vi.spyOn(disk.drive, "perform").mockImplementation((operation, path, action) => {
    if (!isAsynchronous && !operation.startsWith("sync")) calls.push(`${operation} ${path}`);
    return perform(operation, path, action);
  });
}

test("writes, Raft snapshots, defragmentation and snapshot installation change files only asynchronously", async () => {
  const cluster = await VirtualCluster.bootstrap(3, { snapshotCount: 20, snapshotCatchUpEntries: 2 });
  const leader = await cluster.leader();
  const lagging = cluster.members.find((member) => member !== leader)!;
  const calls: string[] = [];
  recordBlockingChanges(leader.platform.disk, calls);

  cluster.crash(lagging);
  for (let index = 0; index < 150; index++) await cluster.run(put(leader.member, "key", String(index)));
  await cluster.run(leader.member.backend.defragment());
  await cluster.run(cluster.start(lagging));
  recordBlockingChanges(lagging.platform.disk, calls);
  expect(lagging.hasLogged("applying snapshot")).toBe(false);
  await cluster.run(lagging.member.whenReady());
  await cluster.run(readIndex(lagging.member));

  expect(lagging.hasLogged("applied snapshot")).toBe(true);
  expect(get(lagging.member, "key")).toBe("149");
  expect(calls).toEqual([]);
});
