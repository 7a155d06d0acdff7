import { expect, test } from "vitest";
import { VirtualDrive } from "../../src/platform/virtual/index.ts";
import { LogMismatchError } from "../../src/raft/errors.ts";
import { copyContents } from "../support/copied-drive.ts";
import { put } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

test("a member started on an older copy of its data directory stops with a log mismatch error", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  const target = cluster.members.find((member) => member !== leader)!;
  const copy = new VirtualDrive({ seed: 1 });
  copyContents(target.drive.root, copy.root);
  for (let number = 0; number < 20; number++) await cluster.run(put(leader.member, "key", String(number)));
  await cluster.scheduler.runUntil(() => target.member.raft.appliedIndex === leader.member.raft.appliedIndex);
  cluster.crash(target);
  copyContents(copy.root, target.drive.root);
  await cluster.run(cluster.start(target));
  let reason: Error | undefined;
  target.member.lifecycle.onFatal = (error) => (reason = error);
  await cluster.scheduler.runUntil(() => reason !== undefined);
  expect(reason).toBeInstanceOf(LogMismatchError);
  expect(reason?.message).toMatch(/^tocommit\(\d+\) is out of range/);
});
