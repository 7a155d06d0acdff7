import { expect, test } from "vitest";
import { createMessage, MessageType } from "../../wire/raft/types.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { HeartbeatMonitor } from "./heartbeat-monitor.ts";

const heartbeat = (to: bigint) => createMessage(MessageType.Heartbeat, to);

test("a gap of more than two intervals between heartbeats to one follower is logged and counted", () => {
  const lines: Record<string, unknown>[] = [];
  const log = createStderrLogger("warn", (line) => void lines.push(JSON.parse(line) as Record<string, unknown>));
  const monitor = new HeartbeatMonitor(100, log);
  monitor.sending([heartbeat(0xan), heartbeat(0xbn)], 0);
  monitor.sending([createMessage(MessageType.App, 0xan), heartbeat(0xan)], 200);
  expect(monitor.late).toBe(0);
  monitor.sending([heartbeat(0xan), heartbeat(0xbn)], 350);
  expect(monitor.late).toBe(1);
  expect(monitor.longestGapMs).toBe(350);
  expect(lines).toHaveLength(1);
  expect(lines[0]).toMatchObject({
    msg: "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
    to: "b",
    "heartbeat-interval": "100ms",
    "expected-duration": "200ms",
    "exceeded-duration": "150ms",
  });
});

test("heartbeats from before a leader change are ignored", () => {
  const monitor = new HeartbeatMonitor(100, createStderrLogger("fatal"));
  monitor.sending([heartbeat(1n)], 0);
  monitor.reset();
  monitor.sending([heartbeat(1n)], 10_000);
  expect(monitor.late).toBe(0);
});
