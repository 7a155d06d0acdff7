import { expect, test } from "vitest";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { ServiceMember } from "../support/service-member.ts";
import { Link, Stream } from "./link.ts";
import { smallestBudgetMiB } from "./plan.ts";
import { requestOf } from "./requests.ts";

const budgetBytes = smallestBudgetMiB << 20;

/** The network has queued the first frame of every request, so the rest of the granted ones arrives seconds later. */
test.each([20, 50, 100, 200])(
  "a link that delivers a frame every %i ms is not taken for a blocked proxy",
  async (ms) => {
    const running = await ServiceMember.start({ memory: { ...memoryBudget(undefined), clientBytes: budgetBytes } });
    const link = new Link(running);
    const { path, body } = requestOf("put", "large");
    for (let count = 0; count < Math.min(200, 16_000 / ms); count++) {
      const stream = new Stream();
      link.open(stream, path);
      link.send(stream, body);
      await running.scheduler.runFor(ms);
      link.poll(running.scheduler.nowMs);
    }
    expect(running.server.budget.waitingCount).toBeGreaterThan(0);
    expect(running.server.budget.bytes).toBeLessThan(budgetBytes);
  },
);
