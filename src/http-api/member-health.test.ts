import { expect, test } from "vitest";
import { countIterationWork } from "../../test/support/iteration-work.ts";
import { call, ServiceMember } from "../../test/support/service-member.ts";
import { methods } from "../client/methods.ts";
import { memberHealth } from "./member-health.ts";

test("the work of a health check does not depend on the number of keys", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const workOfCheck = (): number => {
    const work = countIterationWork(running.platform.clock);
    const errors: unknown[] = [];
    memberHealth(running.member).read(true, (error) => errors.push(error));
    expect(errors).toEqual([undefined]);
    return work.total;
  };
  const whenEmpty = workOfCheck();
  const success = Array.from({ length: 100 }, (_, at) => ({ requestPut: { key: Buffer.from(`k${at}`) } }));
  await running.run(call(client, methods.txn, { success }));
  expect(workOfCheck()).toBe(whenEmpty);
});
