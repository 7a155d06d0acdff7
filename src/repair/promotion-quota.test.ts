import { expect, test } from "vitest";
import { commonQuota, quotaObjection, quotaWarning } from "./promotion-quota.ts";

test.each([
  { size: 10, quota: 100, voters: [800], isHeld: false },
  { size: 85, quota: 100, voters: [800], isHeld: true },
  { size: 300, quota: 100, voters: [100, 100, 800], isHeld: false },
  { size: 300, quota: 100, voters: [100, Infinity], isHeld: true },
  { size: 900, quota: Infinity, voters: [800], isHeld: false },
  { size: 99, quota: 100, voters: [], isHeld: false },
  { size: 105, quota: 100, voters: [], isHeld: true },
  { size: 105, quota: 100, voters: [], hasSpaceAlarm: true, isHeld: false },
  { size: 800, quota: 100, voters: [], hasSpaceAlarm: true, isHeld: true },
])("in MB: %j", async ({ size, quota, voters, hasSpaceAlarm = false, isHeld }) => {
  const space = { sizeBytes: size * 1e6, quotaBytes: quota * 1e6, hasSpaceAlarm };
  const reason = await quotaObjection(space, () => Promise.resolve(commonQuota(voters.map((mb) => mb * 1e6))));
  expect(reason !== undefined).toBe(isHeld);
});

test("only a quota that is known to be lower causes a warning", () => {
  expect(quotaWarning(70e6, 280e6)).toContain("70 MB is lower");
  expect(quotaWarning(70e6, Infinity)).toContain("70 MB is lower");
  for (const [own, common] of [
    [280e6, 280e6],
    [Infinity, Infinity],
    [70e6, undefined],
    [undefined, 70e6],
  ]) {
    expect(quotaWarning(own, common)).toBeUndefined();
  }
});
