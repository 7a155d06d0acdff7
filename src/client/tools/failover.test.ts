/** Failover between endpoints that are down, unresponsive, slow or shutting down, in virtual time. */
import { beforeEach, expect, test } from "vitest";
import { GrpcServer } from "../../grpc/server.ts";
import { NetworkError, type Connection } from "../../platform/network.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualInternet } from "../../platform/virtual/index.ts";
import { Code } from "../../wire/errors.ts";
import { LeaseKeepAliveResponse, RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import { Client, type ClientOptions } from "./client.ts";
import { keepAliveOnce } from "./lease-keeper.ts";
import { methods } from "../methods.ts";

let scheduler: Scheduler;
let internet: VirtualInternet;
/** Endpoints in the order in which they were called. */
let called: string[];

beforeEach(() => {
  scheduler = new Scheduler();
  internet = new VirtualInternet();
  called = [];
});

const key = Buffer.from("k");
const respond = (call: UnaryCall): void => call.respond(RangeResponse.encode(RangeResponse.create()).finish());

/** Starts a member that responds to reads and writes, or passes them to `handle`. */
async function serve(host: string, handle: (call: UnaryCall) => void = respond): Promise<GrpcServer> {
  const clock = new VirtualClock(scheduler);
  const server = new GrpcServer({ clock });
  for (const { path } of [methods.range, methods.put]) {
    server.unary(path, (call) => {
      called.push(host);
      handle(call);
    });
  }
  await internet.join(host, clock).listen({ host, port: 2379 }, (connection) => server.handleConnection(connection));
  return server;
}

function connect(hosts: readonly string[], changes: Partial<ClientOptions> = {}): Client {
  const clock = new VirtualClock(scheduler);
  return new Client({
    network: internet.join("client", clock),
    clock,
    random: { float: () => 0.5 },
    log: createStderrLogger("fatal"),
    endpoints: hosts.map((host) => `${host}:2379`),
    dialTimeoutMs: 2_000,
    keepaliveTimeMs: 10_000,
    keepaliveTimeoutMs: 6_000,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
    ...changes,
  });
}

test("calls are distributed round-robin over the healthy endpoints", async () => {
  for (const host of ["a", "b", "c"]) await serve(host);
  const client = connect(["a", "b", "c"]);
  await scheduler.runFor(10);
  for (let count = 0; count < 6; count++) await scheduler.run(client.call(methods.range, { key }));
  expect(called).toEqual(["a", "b", "c", "a", "b", "c"]);
});

test("an endpoint is skipped while it is down and used again when it is back", async () => {
  await serve("b");
  const client = connect(["a", "b"]);
  for (let count = 0; count < 3; count++) await scheduler.run(client.call(methods.range, { key }));
  expect(called).toEqual(["b", "b", "b"]);
  await serve("a");
  await scheduler.runFor(10_000);
  called = [];
  for (let count = 0; count < 2; count++) await scheduler.run(client.call(methods.range, { key }));
  expect(called.toSorted()).toEqual(["a", "b"]);
});

test("an endpoint that sends no preface is never called, and its dial error is logged if it is the only one", async () => {
  await internet
    .join("silent", new VirtualClock(scheduler))
    .listen({ host: "silent", port: 2379 }, (connection) =>
      connection.setHandlers({ data() {}, end() {}, drained() {}, closed() {} }),
    );
  await serve("b");
  const both = connect(["silent", "b"]);
  const start = scheduler.nowMs;
  for (let count = 0; count < 3; count++) await scheduler.run(both.call(methods.range, { key }, { timeoutMs: 5_000 }));
  expect(scheduler.nowMs - start).toBeLessThan(100);
  const logged: string[] = [];
  const silentOnly = connect(["silent"], { log: createStderrLogger("warn", (line) => logged.push(line)) });
  await expect(scheduler.run(silentOnly.call(methods.range, { key }, { timeoutMs: 5_000 }))).rejects.toThrow(
    "context deadline exceeded",
  );
  expect(logged[0]).toContain("error reading server preface: i/o timeout");
});

test("with logsFailures, the reason why an endpoint is unreachable is logged once", async () => {
  const logged: string[] = [];
  const log = createStderrLogger("warn", (line) => logged.push(line));
  connect(["down"], { log, logsFailures: true });
  await scheduler.runFor(30_000);
  expect(logged).toHaveLength(1);
  expect(logged[0]).toMatch(/"endpoint":"down:2379","error":"transport: Error while dialing: dial tcp/);
});

test("the dial timeout grows until a slow handshake succeeds", async () => {
  await serve("far");
  const network = internet.join("client", new VirtualClock(scheduler));
  const limits: number[] = [];
  const connectSlowly = network.connect.bind(network);
  network.connect = (address, options) => {
    limits.push(options?.timeoutMs ?? 0);
    const isTooShort = limits[limits.length - 1] < 3000;
    return isTooShort ? Promise.reject(new NetworkError("ETIMEDOUT", "too far")) : connectSlowly(address, options);
  };
  await scheduler.run(connect(["far"], { network }).call(methods.range, { key }, { timeoutMs: 5_000 }));
  expect(limits).toEqual([2000, 4000]);
});

test("keepalive fails a call to an unresponsive member, and the next call goes to another member", async () => {
  await serve("a", () => undefined);
  await serve("b");
  const client = connect(["a", "b"]);
  await scheduler.runFor(10);
  const lost = client.call(methods.put, { key }).catch((error: Error) => error.message);
  await scheduler.runFor(10);
  internet.cut("client", "a");
  const start = scheduler.nowMs;
  expect(await scheduler.run(lost)).toContain("code = Unavailable");
  expect(scheduler.nowMs - start).toBeLessThan(20_000);
  await scheduler.run(client.call(methods.put, { key }));
  expect(called).toEqual(["a", "b"]);
});

test("after a leader change error, a read is retried on the next member and a write fails", async () => {
  const failing = (call: UnaryCall): void => call.fail(Code.Unavailable, "etcdserver: leader changed");
  await serve("a", failing);
  await serve("b");
  const client = connect(["a", "b"]);
  await scheduler.runFor(10);
  await scheduler.run(client.call(methods.range, { key }));
  expect(called).toEqual(["a", "b"]);
  await expect(scheduler.run(client.call(methods.put, { key }))).rejects.toThrow("etcdserver: leader changed");
  expect(called).toEqual(["a", "b", "a"]);
});

test("a write that the server did not process before GOAWAY is retried on another member", async () => {
  const settings = Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 0, 0);
  const goAwayLastStreamZero = Uint8Array.of(0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0);
  const headersFrame = 1;
  let requests = 0;
  const accept = (connection: Connection): void => {
    connection.setHandlers({
      data: (chunk) => {
        if (chunk[3] !== headersFrame) return;
        requests++;
        connection.write(goAwayLastStreamZero);
      },
      end() {},
      drained() {},
      closed() {},
    });
    connection.write(settings);
  };
  await internet.join("leaving", new VirtualClock(scheduler)).listen({ host: "leaving", port: 2379 }, accept);
  await serve("b");
  const client = connect(["leaving", "b"]);
  await scheduler.runFor(10);
  await scheduler.run(client.call(methods.put, { key }));
  expect(requests).toBe(1);
  expect(called).toEqual(["b"]);
});

test("a lease renewal is retried on the next member after Unavailable", async () => {
  const serveKeepAlive = (server: GrpcServer, host: string, handle: (call: StreamCall) => void): void =>
    server.bidi(methods.leaseKeepAlive.path, (call) => {
      called.push(host);
      handle(call);
    });
  serveKeepAlive(await serve("a"), "a", (call) => call.fail(Code.Unavailable, "etcdserver: no leader"));
  serveKeepAlive(await serve("b"), "b", (call) => {
    call.onMessage(() => call.send(LeaseKeepAliveResponse.encode({ header: undefined, ID: 7n, TTL: 5n }).finish()));
  });
  const client = connect(["a", "b"]);
  await scheduler.runFor(10);
  expect((await scheduler.run(keepAliveOnce(client, 7n))).TTL).toBe(5n);
  expect(called).toEqual(["a", "b"]);
});

test("a write fails if its connection is lost, because it may have been applied", async () => {
  const server = await serve("a", () => undefined);
  const client = connect(["a"]);
  await scheduler.runFor(10);
  const outcome = client.call(methods.put, { key }).catch((error: Error) => error.message);
  await scheduler.runFor(10);
  server.close();
  expect(await scheduler.run(outcome)).toContain("code = Unavailable");
  expect(called).toEqual(["a"]);
});

test("a write that timed out on the member while it waited for a leader is retried", async () => {
  let calls = 0;
  await serve("a", (call) => {
    if (++calls > 2) respond(call);
    else
      new VirtualClock(scheduler).setTimer(() => call.fail(Code.DeadlineExceeded, "context deadline exceeded"), 7_000);
  });
  const client = connect(["a"]);
  await scheduler.run(client.call(methods.put, { key }, { timeoutMs: 30_000 }));
  expect(calls).toBe(3);
  calls = 0;
  // Almost all of the timeout has elapsed, so the member may have started the write.
  await expect(scheduler.run(client.call(methods.put, { key }, { timeoutMs: 7_100 }))).rejects.toThrow(
    "DeadlineExceeded",
  );
  expect(calls).toBe(1);
});

test("a write marked as repeatable is retried like a read", async () => {
  let calls = 0;
  await serve("a", (call) =>
    ++calls === 1 ? call.fail(Code.Unavailable, "etcdserver: leader changed") : respond(call),
  );
  const client = connect(["a"]);
  await scheduler.run(client.call(methods.put, { key }, { isRepeatable: true }));
  expect(calls).toBe(2);
});

test("a call without a deadline waits for a member until the failover timeout, and a long wait is logged once", async () => {
  const logged: string[] = [];
  const log = createStderrLogger("warn", (line) => logged.push(line));
  const start = scheduler.nowMs;
  const limited = connect(["a"], { failoverTimeoutMs: 5_000, log });
  await expect(scheduler.run(limited.call(methods.put, { key }))).rejects.toThrow("context deadline exceeded");
  await expect(scheduler.run(limited.open(methods.snapshot))).rejects.toThrow("context deadline exceeded");
  expect(scheduler.nowMs - start).toBe(10_000);
  expect(logged.join()).not.toContain("waiting for one");
  const unlimited = connect(["a"], { log });
  const responses = [unlimited.call(methods.put, { key }), unlimited.call(methods.range, { key })];
  await scheduler.runFor(60_000);
  await serve("a");
  await scheduler.run(Promise.all(responses));
  expect(logged.filter((line) => line.includes("no endpoint can be reached; waiting for one"))).toHaveLength(1);
});
