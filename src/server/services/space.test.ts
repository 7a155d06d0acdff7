/** Tests a member's usage report in virtual time. */
import { expect, test } from "vitest";
import { call, put, ServiceMember } from "../../../test/support/service-member.ts";
import type { Method } from "../../client/methods.ts";
import { describeUsage } from "../usage/summary.ts";
import { UsageRequest, UsageResponse } from "../../wire/gen/quoratepb/space.ts";

const usage: Method<UsageRequest, UsageResponse> = {
  path: "/quoratepb.Space/Usage",
  request: UsageRequest,
  response: UsageResponse,
  repeatable: true,
};

test("the usage report has the growing prefix, its growth rate and the time until the quota is full", async () => {
  const running = await ServiceMember.start({ quotaBackendBytes: 100e6 });
  const { member, platform } = running;
  const { client } = running.connect();
  const pause = () => new Promise<void>((resolve) => void platform.clock.setTimer(resolve, 10_000));
  for (let round = 0; round < 12; round++) {
    await running.run(put(client, `/registry/minions/${round}`, "n".repeat(100_000)));
    await running.run(pause());
  }
  for (let sample = 0; sample < 200; sample++) await running.run(member.spaceUsage.measure());
  const summary = member.spaceUsage.summary();
  expect(summary?.bytesPerMinute).toBeCloseTo(600_000, -4);
  expect(describeUsage(summary!)).toMatch(
    /^100 % is \/registry\/minions\/, growing 60\d kB a minute, full in 2 hours$/,
  );
  const { total, prefixes, largestKeys, bytesPerMinute } = await running.run(call(client, usage, { limit: 3 }));
  expect(total?.keys).toBe(12n);
  expect(prefixes.map(({ rows }) => rows?.keys)).toEqual([12n]);
  expect(largestKeys).toHaveLength(3);
  expect(Number(bytesPerMinute)).toBeCloseTo(600_000, -4);
  await running.run(member.stop());
});
