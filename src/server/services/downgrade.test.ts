import { beforeAll, expect, test } from "vitest";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import { EtcdError } from "../../wire/errors.ts";
import { DowngradeRequest_DowngradeAction as Action, type DowngradeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

let running: ServiceMember;

beforeAll(async () => {
  running = await ServiceMember.start();
  await running.scheduler.runUntil(() => running.member.membership.clusterVersion?.minor === 6);
});

function downgrade(action: Action, version = ""): Promise<DowngradeResponse> {
  return running.run(call(running.connect().client, methods.downgrade, { action, version }));
}

test.each(["3.5", "3.5.0", "3.5.99", "3.5.0-rc.1", "3.5.0-rc.1+build.7", "3.5.0+a-b", "3.5.0-", "03.5.0"])(
  "%j is a valid target version",
  async (version) => {
    expect((await downgrade(Action.VALIDATE, version)).version).toBe("3.6");
  },
);

test.each(["", "3", "3.", "v3.5", "3.5-rc.1", "3.5.0-rc..1", "3.5.0-rc_1", "3.5.0.1", " 3.5", "3.5.0\n"])(
  "%j is a malformed version",
  async (version) => {
    await expect(downgrade(Action.VALIDATE, version)).rejects.toThrow("wrong downgrade target version format");
  },
);

test.each(["3.6", "3.4.0", "2.5", "4.5", "3.7.0-rc.1"])(
  "%j is rejected because it is not the previous minor version",
  async (version) => {
    await expect(downgrade(Action.ENABLE, version)).rejects.toThrow("invalid downgrade target version");
  },
);

test("cancelling when no downgrade is enabled proposes nothing", async () => {
  const { lastIndex } = running.member.raftStatus();
  expect((await downgrade(Action.CANCEL)).version).toBe("3.6");
  expect(running.member.raftStatus().lastIndex).toBe(lastIndex);
});

test("without a quorum no action succeeds", async () => {
  const { member } = running;
  const readIndex = member.readIndex.bind(member);
  member.readIndex = (callback) => callback(new EtcdError("timeout"));
  for (const action of [Action.VALIDATE, Action.ENABLE, Action.CANCEL]) {
    await expect(downgrade(action, "3.5")).rejects.toThrow("request timed out");
  }
  member.readIndex = readIndex;
});

test("a downgrade can be enabled only once, and can be cancelled", async () => {
  await downgrade(Action.ENABLE, "3.5.0-rc.1");
  expect(running.member.membership.downgrade).toEqual({ enabled: true, targetVersion: "3.5.0" });
  await expect(downgrade(Action.VALIDATE, "3.5")).rejects.toThrow(/downgrade job in progress|invalid downgrade target/);
  await downgrade(Action.CANCEL);
  expect(running.member.membership.downgrade.enabled).toBe(false);
});
