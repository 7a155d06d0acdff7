import { expect, test } from "vitest";
import { countIterationWork } from "../../../test/support/iteration-work.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { Code } from "../../wire/errors.ts";
import { PutResponse, RangeResponse, WatchRequest, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { GatewayExchange } from "./exchange.ts";
import type { GatewayOutput } from "./responder.ts";

class RecordingOutput implements GatewayOutput {
  status = 0;
  text = "";
  isClosed = false;
  acceptsMore = true;
  bufferedBytes = 0;

  headers: Readonly<Record<string, string>> = {};

  respond(status: number, headers: Readonly<Record<string, string>>, text: string): void {
    this.status = status;
    this.headers = headers;
    this.text = text;
    this.isClosed = true;
  }

  open(status: number): void {
    this.status = status;
  }

  write(text: string): boolean {
    this.text += text;
    return this.acceptsMore;
  }

  isAborted = false;

  abort(): void {
    this.isAborted = true;
  }

  close(): void {
    this.isClosed = true;
  }
}

function start(path: string, headers: Record<string, string> = {}, maxReceiveBytes = 1000) {
  const clock = new ManualClock();
  const grpc = new GrpcServer({ clock, maxReceiveBytes });
  const seen: { unary?: UnaryCall; stream?: StreamCall; requests: Uint8Array[] } = { requests: [] };
  grpc.unary("/etcdserverpb.KV/Put", (call) => void (seen.unary = call));
  for (const method of ["Range", "Txn"]) {
    grpc.unary(`/etcdserverpb.KV/${method}`, (call, request) => {
      seen.unary = call;
      seen.requests.push(request);
    });
  }
  grpc.bidi("/etcdserverpb.Watch/Watch", (call) => {
    seen.stream = call;
    call.onMessage((message) => seen.requests.push(message));
  });
  const output = new RecordingOutput();
  const remote = { host: "::1", port: 1 };
  const body = { isPaused: false, pause: () => (body.isPaused = true), resume: () => (body.isPaused = false) };
  const origin = { protocol: "http", tls: undefined, userAgent: undefined } as const;
  const exchange = new GatewayExchange(
    { grpc, clock },
    { method: "POST", path, headers, remote, origin, body },
    output,
  );
  return { body, clock, grpc, seen, output, exchange, send: (text: string) => exchange.push(Buffer.from(text)) };
}

const handled = (grpc: GrpcServer, path: string): number[] => grpc.route(path)?.stats.handled ?? [];

test("a client that disconnects cancels its call", () => {
  const { exchange, seen, grpc, send, output } = start("/v3/kv/put");
  send("{}");
  let isCancelled = false;
  seen.unary?.onCancel(() => (isCancelled = true));
  exchange.onDisconnect();
  expect(isCancelled).toBe(true);
  expect(handled(grpc, "/etcdserverpb.KV/Put")[Code.Canceled]).toBe(1);
  seen.unary?.respond(PutResponse.encode(PutResponse.create()).finish());
  expect(handled(grpc, "/etcdserverpb.KV/Put")[Code.OK]).toBe(0);
  expect(output.text).not.toContain("header");
});

test("Grpc-Timeout is the call's deadline", () => {
  const { clock, output, send, seen } = start("/v3/kv/put", { "grpc-timeout": "50m" });
  send("{}");
  expect(seen.unary?.deadline).toBe(clock.monotonic() + 50);
  clock.advance(50);
  expect([output.status, output.text]).toEqual([504, '{"code":4,"message":"context deadline exceeded"}']);
});

test("headers become metadata", () => {
  const headers = { authorization: "token", "grpc-metadata-hasleader": "true", "user-agent": "curl", "x-other": "1" };
  const { seen, send } = start("/v3/kv/put", headers);
  send("{}");
  const names = ["authorization", "hasleader", "grpcgateway-user-agent", "x-other", "x-forwarded-for"];
  expect(names.map((name) => seen.unary?.metadata(name))).toEqual(["token", "true", "curl", undefined, "::1"]);
});

test("Unauthenticated sets the Www-Authenticate header, with Go's capitalization", () => {
  const { seen, send, output } = start("/v3/kv/put");
  send("{}");
  seen.unary?.fail(Code.Unauthenticated, "etcdserver: invalid auth token");
  expect(output.status).toBe(401);
  expect(output.headers).toHaveProperty("Www-Authenticate", "etcdserver: invalid auth token");
});

test("a request above the size limit is rejected, even if it arrives in small chunks", () => {
  const { send, output } = start("/v3/kv/put");
  for (let at = 0; at < 10 && !output.isClosed; at++) send(at === 0 ? `{"value":"${"A".repeat(500)}` : "A".repeat(500));
  expect(output.status).toBe(429);
  expect(output.text).toContain("grpc: received message larger than max");
});

test("invalid JSON half-closes a stream, and responses continue", () => {
  const { send, seen, output } = start("/v3/watch");
  let isHalfClosed = false;
  seen.stream?.onHalfClose(() => (isHalfClosed = true));
  send('{"progress_request":{}}');
  send("nonsense");
  expect(seen.requests.map((bytes) => WatchRequest.decode(bytes).progressRequest)).toEqual([{}]);
  expect(isHalfClosed).toBe(true);
  seen.stream?.send(WatchResponse.encode(WatchResponse.create({ watchId: 7n })).finish());
  expect(output.text).toBe('{"result":{"watch_id":"7"}}\n');
});

test("a slow client causes backpressure until the output drains", () => {
  const { seen, output, exchange, clock } = start("/v3/watch");
  let drained = 0;
  seen.stream?.onDrain(() => drained++);
  output.acceptsMore = false;
  expect(seen.stream?.send(new Uint8Array(0))).toBe(false);
  exchange.drained();
  clock.advance(0);
  expect(drained).toBe(1);
});

test("an error after the first message is the last line", () => {
  const { seen, output } = start("/v3/watch");
  seen.stream?.send(new Uint8Array(0));
  seen.stream?.fail(Code.Unavailable, "etcdserver: no leader");
  expect(output.text).toBe('{"result":{}}\n{"error":{"code":14,"message":"etcdserver: no leader"}}\n');
  expect([output.status, output.isClosed]).toEqual([200, true]);
});

const many = 30_000;
const iterationUnitsMax = 6000;

test.each([
  ["compares", "/v3/kv/txn", `{"compare":[${"{},".repeat(many)}{}]}`, 1],
  ["unknown members", "/v3/kv/txn", `{${'"x":0,'.repeat(many)}"x":0}`, 1],
  ["elements of an unknown member", "/v3/kv/txn", `{"x":[${"0,".repeat(many)}0]}`, 1],
  ["filters", "/v3/watch", `{"create_request":{"filters":[${"1,".repeat(many)}1]}}`, 1],
  ["stream requests", "/v3/watch", "{}".repeat(many), many],
])("a body of many %s is decoded in slices while the client is paused", (_name, path, json, requests) => {
  const { clock, send, seen, body } = start(path, {}, 1 << 20);
  const work = countIterationWork(clock);
  send(json);
  expect(body.isPaused).toBe(true);
  clock.advance(0);
  expect([seen.requests.length, body.isPaused]).toEqual([requests, false]);
  expect(work.total).toBeGreaterThan(many);
  expect(work.max).toBeLessThan(iterationUnitsMax);
});

test("a large stream message is encoded in slices, before later messages and the status", () => {
  const { clock, seen, output } = start("/v3/watch");
  const work = countIterationWork(clock);
  const events = Array.from({ length: 5000 }, () => ({ kv: { key: new Uint8Array(200) } }));
  expect(seen.stream?.send(WatchResponse.encode(WatchResponse.create({ events })).finish())).toBe(false);
  seen.stream?.send(new Uint8Array(0));
  seen.stream?.fail(Code.Unavailable, "stop");
  clock.advance(0);
  const [large, ...rest] = output.text.split("\n");
  expect(JSON.parse(large)).toHaveProperty("result.events.length", events.length);
  expect(rest).toEqual(['{"result":{}}', '{"error":{"code":14,"message":"stop"}}', ""]);
  expect(work.total).toBeGreaterThan(many);
  expect(work.max).toBeLessThan(iterationUnitsMax);
});

test.each(["resumes", "stalls"])("a chunked response is not produced ahead of a client that %s", (client) => {
  const { clock, grpc, seen, send, output, exchange } = start("/v3/kv/range");
  const pair = RangeResponse.encode(RangeResponse.create({ kvs: [{ value: new Uint8Array(1000) }] })).finish();
  let [produced, released] = [0, 0];
  send("{}");
  output.acceptsMore = false;
  const next = (): Uint8Array => {
    produced++;
    return pair;
  };
  seen.unary?.respondChunked(500 * pair.length, next, () => released++);
  clock.advance(0);
  expect([produced, released]).toEqual([1, 0]);
  output.acceptsMore = true;
  if (client === "resumes") exchange.drained();
  else output.bufferedBytes = grpc.budget.limitBytes;
  seen.unary?.hold(1);
  clock.advance(1100);
  expect([released, output.isClosed, output.isAborted]).toEqual([1, client === "resumes", client === "stalls"]);
  if (client === "resumes") expect(JSON.parse(output.text)).toHaveProperty("kvs.length", 500);
});

test("a large body is not read until it has memory, and its wait is not a stall", async () => {
  const { clock, grpc, seen } = start("/v3/kv/put", {}, 4_000_000);
  const text = `{"key":"${"A".repeat(200_000)}"}`;
  const open = () => {
    const body = { isPaused: false, pause: () => (body.isPaused = true), resume: () => (body.isPaused = false) };
    const origin = { protocol: "http", tls: undefined, userAgent: undefined } as const;
    const request = { method: "POST", path: "/v3/kv/range", headers: { "content-length": `${text.length}` } };
    const remote = { host: "::1", port: 1 };
    const exchange = new GatewayExchange({ grpc, clock }, { ...request, remote, origin, body }, new RecordingOutput());
    exchange.push(Buffer.from(text));
    return { body, exchange };
  };
  const first = open();
  await clock.advanceAsync(100);
  seen.unary?.hold(grpc.budget.limitBytes);
  grpc.budget.reserve(seen.unary!.holder, "request", grpc.budget.limitBytes, () => undefined);
  const second = open();
  await clock.advanceAsync(5000);
  expect([seen.requests.length, second.body.isPaused, grpc.budget.evictions.memory]).toEqual([1, true, 0]);
  first.exchange.onDisconnect();
  await clock.advanceAsync(100);
  expect([seen.requests.length, second.body.isPaused]).toEqual([2, false]);
});

test("a watch whose response is being produced does not count as stalled", async () => {
  const { clock, grpc, seen } = start("/v3/watch");
  seen.stream!.reserve(1 << 20, () => undefined);
  await clock.advanceAsync(2000);
  expect(grpc.budget.stalledMs(seen.stream!.holder)).toBe(0);
});
