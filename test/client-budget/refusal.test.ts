import { expect, test } from "vitest";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { Code } from "../../src/wire/errors.ts";
import { ServiceMember } from "../support/service-member.ts";
import { Link, Stream } from "./link.ts";
import { requestOf } from "./requests.ts";

/** HAProxy forwards one request after each refusal, so a wait for each would add up to minutes. */
test("once a blocked connection's requests do not fit, further ones are refused immediately, until one completes", async () => {
  const running = await ServiceMember.start({ memory: { ...memoryBudget(undefined), clientBytes: 2 << 20 } });
  const link = new Link(running);
  const { path, body } = requestOf("put", "large");
  const begin = (): Stream => {
    const stream = new Stream();
    link.open(stream, path);
    link.send(stream, body, 1000);
    return stream;
  };
  const run = async (ms: number, sending: readonly Stream[] = []): Promise<void> => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 10) {
      for (const stream of sending) while (stream.outcome === undefined && link.send(stream, body) > 0);
      await running.scheduler.runFor(10);
      link.poll(running.scheduler.nowMs);
    }
  };
  const burst = Array.from({ length: 10 }, begin);
  await run(3500);
  const retry = begin();
  await run(10);
  expect(retry.outcome).toBe("refused");
  await run(500, burst);
  expect(new Set(burst.map(({ outcome }) => outcome))).toEqual(new Set(["ok", "refused"]));
  expect(running.server.route(path)?.stats.handled[Code.Unavailable]).toBe(running.server.budget.evictions.memory);

  const later = Array.from({ length: 10 }, begin);
  await run(1000, later);
  expect(new Set(later.map(({ outcome }) => outcome))).toEqual(new Set(["ok"]));
});
