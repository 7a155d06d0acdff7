import { expect, test, vi } from "vitest";
import { put, ServiceMember } from "../../../../test/support/service-member.ts";
import { StalledClient } from "../../../../test/support/stalled-client.ts";
import { methods } from "../../../client/methods.ts";

test("the queued events of a stalled watcher keep no larger buffer in memory", async () => {
  const running = await ServiceMember.start();
  const retain = vi.spyOn(running.server.budget, "retain");
  // The second watcher gets a shared message.
  for (let count = 0; count < 2; count++)
    new StalledClient(running, 0).open(methods.watch, { createRequest: { key: Buffer.from("key") } });
  const { client } = running.connect();
  const sizes = [300, 3000, 10_000, 20_000];
  for (const size of sizes) await running.run(put(client, "key", Buffer.alloc(size)));
  const events = retain.mock.calls.map(([chunk]) => chunk).filter(({ length }) => length >= sizes[0]);
  expect(events.length).toBeGreaterThanOrEqual(2 * sizes.length);
  expect(events.filter(({ buffer, length }) => buffer.byteLength > 2 * length).length).toBe(0);
});

test.each([5_000, 12_000, 20_000])("stalled watchers with different IDs share an event of %i bytes", async (size) => {
  const running = await ServiceMember.start();
  const watchers = 20;
  for (let watchId = 1n; watchId <= watchers; watchId++)
    new StalledClient(running, 0).open(methods.watch, { createRequest: { key: Buffer.from("key"), watchId } });
  const { client } = running.connect();
  await running.run(put(client, "other", Buffer.alloc(1)));
  const retain = vi.spyOn(running.server.budget, "retain");
  await running.run(put(client, "key", Buffer.alloc(size)));
  const events = retain.mock.calls.map(([chunk]) => chunk).filter(({ length }) => length >= size);
  expect([events.length, new Set(events).size]).toEqual([watchers, 1]);
});
