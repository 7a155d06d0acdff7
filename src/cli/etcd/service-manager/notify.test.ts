import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type PeerWait, stoppedPeers } from "../../../embed/peer-wait/wait-cause.ts";
import type { Logger } from "../../../platform/logger.ts";
import { ServiceManager } from "./notify.ts";

const logged: string[] = [];
const log = {
  info: (text: string) => logged.push(text),
  warn: (text: string) => logged.push(text),
  error: (text: string) => logged.push(text),
} as unknown as Logger;
const sent: string[] = [];

function manager(fails = false): ServiceManager {
  return new ServiceManager({
    send(message) {
      sent.push(...message.split("\n"));
      return fails ? Promise.reject(new Error("connection refused")) : Promise.resolve();
    },
  });
}

beforeEach(() => vi.useFakeTimers());
afterEach(() => {
  vi.useRealTimers();
  logged.length = 0;
  sent.length = 0;
});

test("a member that starts quickly sends READY once", async () => {
  const service = manager();
  service.starting(() => false);
  service.waiting(() => Promise.resolve(stoppedPeers), log);
  service.ready(log);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sent).toEqual([
    "EXTEND_TIMEOUT_USEC=300000000",
    "STATUS=Starting: reading the data directory",
    "READY=1",
    "STATUS=Ready to serve client requests",
  ]);
  expect(logged).toEqual(["notifying init daemon", "successfully notified init daemon"]);
});

test("a slow start extends the timeout for as long as it makes progress", async () => {
  let isAdvancing = true;
  manager().starting(() => isAdvancing);
  await vi.advanceTimersByTimeAsync(60_000);
  isAdvancing = false;
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sent.filter((line) => line === "EXTEND_TIMEOUT_USEC=300000000")).toHaveLength(7);
});

test("a member that waits for stopped peers sends READY after five seconds, and updates its status once it serves", async () => {
  const service = manager();
  service.starting(() => false);
  service.waiting(() => Promise.resolve(stoppedPeers), log);
  await vi.advanceTimersByTimeAsync(4_900);
  expect(sent).not.toContain("READY=1");
  await vi.advanceTimersByTimeAsync(200);
  expect(sent.slice(-2)).toEqual(["READY=1", "STATUS=Waiting for other members: no leader yet"]);
  await vi.advanceTimersByTimeAsync(60_000);
  service.ready(log);
  await vi.advanceTimersByTimeAsync(0);
  expect(sent.slice(-2)).toEqual([
    "STATUS=Waiting for other members: no leader yet",
    "STATUS=Ready to serve client requests",
  ]);
});

test.each(["pending", "rejected"] as const)(
  "a %s member sends no READY until its peers stop, and does not extend the timeout",
  async (cause) => {
    let wait: PeerWait = { cause, reason: "two\nlines" };
    const service = manager();
    service.starting(() => false);
    service.waiting(() => Promise.resolve(wait), log);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(sent).not.toContain("READY=1");
    expect(sent.at(-1)).toBe("STATUS=Starting: two lines");
    expect(sent.slice(1)).not.toContain("EXTEND_TIMEOUT_USEC=300000000");
    expect(logged).toEqual(["not notifying init daemon yet"]);
    wait = stoppedPeers;
    await vi.advanceTimersByTimeAsync(1_000);
    expect(sent).toContain("READY=1");
  },
);

test("an observation that ends during shutdown sends no READY", async () => {
  const service = manager();
  service.waiting(() => new Promise((resolve) => setTimeout(resolve, 2_000, stoppedPeers)), log);
  await vi.advanceTimersByTimeAsync(6_000);
  service.stopping();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sent).toEqual(["STOPPING=1", "STATUS=Stopping"]);
});

test("a failed notification is only logged", async () => {
  manager(true).ready(log);
  await vi.advanceTimersByTimeAsync(0);
  expect(logged).toEqual(["notifying init daemon", "failed to notify systemd for readiness"]);
});

test("without a service manager, upstream's log lines are still written", () => {
  new ServiceManager(undefined).ready(log);
  expect(logged).toEqual(["notifying init daemon", "successfully notified init daemon"]);
});
