import { expect, test } from "vitest";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { ServiceMember } from "../support/service-member.ts";
import { Link, Stream } from "./link.ts";
import { smallestBudgetMiB } from "./plan.ts";
import { fill, renewal, type Request, requestOf } from "./requests.ts";

const budgetBytes = smallestBudgetMiB << 20;

/** HAProxy puts the calls of different clients on one connection, and stops reading it while one of them is slow. */
test.each([1, 4, 20])(
  "renewals survive a pause of %i connections that they share with large responses",
  async (length) => {
    const running = await ServiceMember.start({ memory: { ...memoryBudget(undefined), clientBytes: budgetBytes } });
    await fill(running);
    const links = Array.from({ length }, () => new Link(running, 0, 1 << 20));
    const start = (link: Link, { path, body }: Request, halfCloses: boolean): Stream => {
      const stream = new Stream();
      link.open(stream, path);
      link.send(stream, body, body.length, halfCloses);
      return stream;
    };
    for (const link of links) {
      link.far.stalled = true;
      for (let count = 0; count < 200 / length; count++) start(link, requestOf("get", "large"), true);
    }
    const run = async (ms: number, isReading: boolean): Promise<void> => {
      for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 100) {
        // A proxy keeps sending, so its connections are not silent.
        for (const link of links) link.grant(0, 1);
        await running.scheduler.runFor(100);
        if (isReading) for (const link of links) link.poll(running.scheduler.nowMs);
      }
    };
    await run(4000, false);
    const renewals = links.map((link) => start(link, renewal, false));
    await run(3000, false);
    await run(1000, true);
    expect(running.server.budget.evictions.memory).toBe(0);
    expect(renewals.filter(({ receivedBytes }) => receivedBytes === 0)).toEqual([]);
  },
);
