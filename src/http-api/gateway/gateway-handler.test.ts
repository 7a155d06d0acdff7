import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { GrpcServer } from "../../grpc/server.ts";
import { ConnectionSlot } from "../../platform/connection-limiter.ts";
import { VirtualClock } from "../../platform/virtual/clock.ts";
import { Scheduler } from "../../platform/virtual/scheduler.ts";
import { WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { HttpServer } from "../server.ts";
import { gatewayHandler } from "./gateway-handler.ts";

/** Opens a watch over HTTP/1.1. The server's event loop is virtual, so a test decides what is written in one tick. */
async function openWatch() {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const grpc = new GrpcServer({ clock });
  const calls: StreamCall[] = [];
  grpc.bidi("/etcdserverpb.Watch/Watch", (call) => void calls.push(call));
  const http = new HttpServer({ clock, handlers: new Map(), prefixes: [["/v3/", gatewayHandler({ grpc, clock })]] });
  const slot = new ConnectionSlot(
    clock,
    () => undefined,
    () => undefined,
  );
  const listener = createServer((socket) => http.handleSocket(socket, undefined, { tls: undefined, slot })).listen(
    0,
    "127.0.0.1",
  );
  onTestFinished(() => {
    http.destroy();
    listener.close();
  });
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const client = request({ host: "127.0.0.1", port, method: "POST", path: "/v3/watch", agent: false });
  client.on("error", () => undefined).end();
  await eventually("the watch is open", () => calls.length > 0);
  return { scheduler, grpc, slot, client, call: calls[0] };
}

function eventOf(valueBytes: number): Uint8Array {
  return WatchResponse.encode(
    WatchResponse.create({ events: [{ kv: { value: new Uint8Array(valueBytes) } }] }),
  ).finish();
}

test("small and large messages that are written in one tick arrive in order", async () => {
  const { scheduler, client, call } = await openWatch();
  const received = once(client, "response").then(([response]) => text(response as IncomingMessage));
  const sizes = [3, 18_000, 6, 9, 18_003, 12];
  for (const size of sizes) call.send(eventOf(size));
  call.end();
  await scheduler.runFor(10);
  const values = (await received)
    .trimEnd()
    .split("\n")
    .map((line) => /"value":"(A*)"/.exec(line)?.[1] ?? "");
  expect(values.map((value) => Buffer.byteLength(value, "base64"))).toEqual(sizes);
});

test("a watch that only receives keeps its connection active", async () => {
  const { scheduler, slot, client, call } = await openWatch();
  await scheduler.runFor(5000);
  const { activeMs } = slot;
  call.send(eventOf(3));
  await once(client, "response");
  await scheduler.runFor(1000);
  expect(slot.activeMs).toBeGreaterThan(activeMs);
  expect(slot.hasRequests()).toBe(true);
});

test("a download does not count as stalled while its socket buffer can hide a steady reader", async () => {
  const { scheduler, grpc, client, call } = await openWatch();
  client.on("response", (response) => response.pause().on("error", () => undefined));
  // Larger than the buffers of both sockets together.
  call.send(eventOf(12 << 20));
  await scheduler.runFor(20_000);
  expect(grpc.budget.bytes).toBeGreaterThan(0);
  expect(grpc.budget.stalledMs(call.holder)).toBe(0);
  await scheduler.runFor(60_000);
  expect(grpc.budget.stalledMs(call.holder)).toBeGreaterThan(0);
});
