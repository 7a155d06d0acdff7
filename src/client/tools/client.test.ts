import { afterEach, expect, test } from "vitest";
import { GrpcServer } from "../../grpc/server.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { NodeNetwork } from "../../platform/node/network.ts";
import type { Listener } from "../../platform/network.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Code } from "../../wire/errors.ts";
import {
  RangeResponse,
  RangeStreamResponse,
  ResponseHeader,
  WatchRequest,
  WatchResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { Client } from "./client.ts";
import { parseEndpoint, usesTls, rejoinEndpoints } from "../endpoint.ts";
import { methods } from "../methods.ts";
import { fetchStreamedRange } from "./encoded-range.ts";
import { Watches } from "./watches.ts";
import { refusingPort } from "../../../test/support/refusing-port.ts";

const clock = new NodeClock();
const network = new NodeNetwork();
const cleanups: (() => Promise<void> | void)[] = [];

afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

/** Starts a server with the methods that `register` adds. @returns its endpoint. */
async function serve(register: (server: GrpcServer) => void): Promise<string> {
  const server = new GrpcServer({ clock });
  register(server);
  const listener: Listener = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) =>
    server.handleConnection(connection),
  );
  cleanups.push(() => listener.close());
  return "port" in listener.address ? `127.0.0.1:${listener.address.port}` : "";
}

function connect(endpoints: readonly string[], warnings: string[] = [], token?: string): Client {
  const client = new Client({
    network,
    clock,
    random: { float: () => 0.5 },
    log: createStderrLogger("warn", (line) => warnings.push(line)),
    endpoints,
    token,
    dialTimeoutMs: 2000,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  });
  cleanups.push(() => client.close());
  return client;
}

/** An endpoint that refuses connections. */
async function refusingEndpoint(): Promise<string> {
  const { port, close } = await refusingPort();
  cleanups.push(close);
  return `127.0.0.1:${port}`;
}

const key = Buffer.from("k");

test("a read is retried after Unavailable, but a write is not", async () => {
  let reads = 0;
  let writes = 0;
  const endpoint = await serve((server) => {
    server.unary(methods.range.path, (call) => {
      reads++;
      if (reads < 3) call.fail(Code.Unavailable, "etcdserver: leader changed");
      else call.respond(RangeResponse.encode({ ...RangeResponse.create(), count: 7n }).finish());
    });
    server.unary(methods.put.path, (call) => {
      writes++;
      call.fail(Code.Unavailable, "etcdserver: leader changed");
    });
  });
  const client = connect([endpoint]);
  expect((await client.call(methods.range, { key })).count).toBe(7n);
  await expect(client.call(methods.put, { key })).rejects.toThrow("etcdserver: leader changed");
  expect([reads, writes]).toEqual([3, 1]);
});

test("a supplied token is sent with every call and is never refreshed", async () => {
  const seen: (string | undefined)[] = [];
  const endpoint = await serve((server) => {
    server.unary(methods.range.path, (call) => {
      seen.push(call.metadata("token"));
      call.fail(Code.Unauthenticated, "etcdserver: invalid auth token");
    });
  });
  const client = connect([endpoint], [], "somebody's");
  await client.authenticate(2000);
  await expect(client.call(methods.range, { key })).rejects.toThrow("etcdserver: invalid auth token");
  expect(seen).toEqual(["somebody's"]);
});

test("the chunks of a streamed range are merged into one response", async () => {
  const header = { ...ResponseHeader.create(), revision: 10n };
  const kv = (name: string) => ({ ...KeyValue.create(), key: Buffer.from(name) });
  const chunks = [{ kvs: [kv("a"), kv("b")] }, { kvs: [kv("c")], header, more: true, count: 7n }];
  const endpoint = await serve((server) => {
    server.serverStream(methods.rangeStream.path, (call) => {
      for (const chunk of chunks) {
        const rangeResponse = { ...RangeResponse.create(), ...chunk };
        call.send(RangeStreamResponse.encode({ rangeResponse }).finish());
      }
      call.end();
    });
  });
  const { kvs, ...rest } = await fetchStreamedRange(connect([endpoint]), { key });
  expect([...kvs].map((one) => Buffer.from(one.key).toString())).toEqual(["a", "b", "c"]);
  expect(rest).toEqual({ header, more: true, count: 7n });
});

test("calls succeed while one of two endpoints is down", async () => {
  const endpoint = await serve((server) => {
    server.unary(methods.range.path, (call) => call.respond(RangeResponse.encode(RangeResponse.create()).finish()));
  });
  const client = connect([await refusingEndpoint(), endpoint]);
  for (let count = 0; count < 3; count++) await client.call(methods.range, { key });
});

test("a call with no reachable server fails at its deadline with clientv3's message, and the cause is logged", async () => {
  const warnings: string[] = [];
  const endpoint = await refusingEndpoint();
  const client = connect([endpoint], warnings);
  await expect(client.call(methods.range, { key }, { timeoutMs: 300 })).rejects.toThrow("context deadline exceeded");
  expect(JSON.parse(warnings[0])).toMatchObject({
    method: "/etcdserverpb.KV/Range",
    attempt: 0,
    error: `rpc error: code = DeadlineExceeded desc = latest balancer error: connection error: desc = "transport: Error while dialing: dial tcp ${endpoint}: connect: connection refused"`,
  });
});

test("no request is sent to a server before its HTTP/2 preface", async () => {
  const received: number[] = [];
  const silent = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    // The client's preface and SETTINGS are always sent.
    connection.setHandlers({
      data: (chunk) => void received.push(chunk.length),
      end: () => connection.destroy(),
      drained() {},
      closed() {},
    });
  });
  cleanups.push(() => silent.close());
  const endpoint = "port" in silent.address ? `127.0.0.1:${silent.address.port}` : "";
  await expect(connect([endpoint]).call(methods.put, { key }, { timeoutMs: 300 })).rejects.toThrow(
    "context deadline exceeded",
  );
  expect(received.reduce((sum, size) => sum + size, 0)).toBeLessThan(128);
  const healthy = await serve((server) => {
    server.unary(methods.range.path, (call) => call.respond(RangeResponse.encode(RangeResponse.create()).finish()));
  });
  const client = connect([endpoint, healthy]);
  for (let count = 0; count < 3; count++) await client.call(methods.range, { key });
});

test("a server that closes the connection before its preface is logged", async () => {
  const closingServer = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    connection.setHandlers({ data: () => connection.end(), end() {}, drained() {}, closed() {} });
  });
  cleanups.push(() => closingServer.close());
  const warnings: string[] = [];
  const endpoint = "port" in closingServer.address ? `127.0.0.1:${closingServer.address.port}` : "";
  const call = connect([endpoint], warnings).call(methods.put, { key }, { timeoutMs: 1000 });
  await expect(call).rejects.toThrow("context deadline exceeded");
  expect(warnings.join()).toContain('connection error: desc = \\"error reading server preface: EOF\\"');
});

test("etcd's messages are reported without a prefix, and other messages with their code", async () => {
  const texts = ["etcdserver: key is not provided", "something else"];
  const endpoint = await serve((server) => {
    server.unary(methods.put.path, (call) => call.fail(Code.InvalidArgument, texts.shift() ?? ""));
  });
  const client = connect([endpoint]);
  await expect(client.call(methods.put, { key })).rejects.toThrow(/^etcdserver: key is not provided$/);
  await expect(client.call(methods.put, { key })).rejects.toThrow(
    /^rpc error: code = InvalidArgument desc = something else$/,
  );
});

test("a watch resumes after its last event when its stream is lost", async () => {
  const startRevisions: bigint[] = [];
  const header = { ...ResponseHeader.create(), revision: 10n };
  const event = (revision: bigint) => ({
    type: 0 as const,
    kv: { key, createRevision: 1n, modRevision: revision, version: 1n, value: key, lease: 0n },
    prevKv: undefined,
  });
  const send = (call: StreamCall, fields: Partial<WatchResponse>) =>
    call.send(WatchResponse.encode({ ...WatchResponse.create(), header, watchId: 4n, ...fields }).finish());
  const endpoint = await serve((server) => {
    server.bidi(methods.watch.path, (call) => {
      call.onMessage((bytes) => {
        startRevisions.push(WatchRequest.decode(bytes).createRequest?.startRevision ?? -1n);
        send(call, { created: true });
        if (startRevisions.length === 1) {
          send(call, { events: [event(11n)] });
          call.fail(Code.Unavailable, "etcdserver: no leader");
        } else send(call, { events: [event(12n)] });
      });
    });
  });
  const watches = new Watches(connect([endpoint]));
  cleanups.push(() => watches.close());
  const seen = await new Promise<bigint[]>((resolve) => {
    const revisions: bigint[] = [];
    watches.watch(
      { key },
      {
        response({ events }) {
          for (const { kv } of events) revisions.push(kv?.modRevision ?? 0n);
          if (revisions.length === 2) resolve(revisions);
        },
        closed: () => resolve(revisions),
      },
    );
  });
  expect(seen).toEqual([11n, 12n]);
  expect(startRevisions).toEqual([0n, 12n]);
});

test("all of etcd's endpoint formats are parsed", () => {
  expect(parseEndpoint("10.0.0.1:2379")).toMatchObject({ address: { host: "10.0.0.1", port: 2379 }, tls: "optional" });
  expect(parseEndpoint("http://[::1]:2379/x")).toMatchObject({ address: { host: "::1", port: 2379 }, tls: "never" });
  expect(parseEndpoint("https://example.com:1")).toMatchObject({ authority: "example.com:1", tls: "required" });
  expect(parseEndpoint("unixs:///run/e.sock")).toMatchObject({ address: { path: "/run/e.sock" }, tls: "required" });
  expect(parseEndpoint("unix:e.sock")).toMatchObject({ address: { path: "e.sock" }, authority: "e.sock" });
});

test("an invalid host or port is reported with Go's message", () => {
  const problems = ["10.0.0.1", "http://10.0.0.1", "", "::1:2379", "a:99999", "tcp://a:1", "root:s3cret@a:1"].map(
    (text) => parseEndpoint(text).problem,
  );
  expect(problems).toEqual([
    "address 10.0.0.1: missing port in address",
    "address 10.0.0.1: missing port in address",
    "missing address",
    "address ::1:2379: too many colons in address",
    "address 99999: invalid port",
    "address tcp://a:1: too many colons in address",
    undefined,
  ]);
});

test("the user and password of an endpoint are excluded from its address, authority and server name", () => {
  expect(parseEndpoint("http://root:s3cret@etcd.1:2379")).toMatchObject({
    address: { host: "etcd.1", port: 2379 },
    authority: "etcd.1:2379",
    serverName: "etcd.1",
  });
  expect(parseEndpoint("root:s3cret@etcd.1:2379")).toMatchObject({ address: { host: "etcd.1" }, tls: "optional" });
  for (const password of ["a#b", "a/b", "a?b", "a%b", "a b", "a@b", "ä"]) {
    const endpoint = parseEndpoint(`HTTPS://root:${password}@etcd.1:2379`);
    expect(endpoint).toMatchObject({ authority: "etcd.1:2379", tls: "required", problem: undefined });
  }
});

test("a password with a comma is preserved in a list of endpoints", () => {
  const whole = ["http://root:a,b@a:1", "b:1", "http://root:a@b,c,d@c:1"];
  expect(rejoinEndpoints(whole.join(", ").split(","))).toEqual(whole);
  const separate = ["http://root:a@a:1", "root:a@b:1", ""];
  expect(rejoinEndpoints(separate)).toEqual(separate);
});

test.each([
  ["https://a:1", "a"],
  ["https://[::1]:1", "::1"],
  ["a:1", "a"],
  ["unixs://localhost:1", "localhost"],
  ["unixs:///run/etcd/m0.sock", "m0.sock"],
])("the TLS server name of %s is %s", (text, name) => expect(parseEndpoint(text).serverName).toBe(name));

test.each([
  ["https://a:1", "http://b:1", { without: false, withOption: false }],
  ["https://a:1", "b:1", { without: true, withOption: true }],
  ["http://a:1", "b:1", { without: false, withOption: true }],
  ["a:1", "b:1", { without: false, withOption: true }],
  ["http://a:1", "https://b:1", { without: true, withOption: true }],
  ["https://a:1", "unix://b:1", { without: true, withOption: true }],
])("with first endpoint %s, whether %s uses TLS without and with a TLS option: %j", (first, text, expected) => {
  const [one, other] = [parseEndpoint(first), parseEndpoint(text)];
  expect(usesTls(other, one, false)).toBe(expected.without);
  expect(usesTls(other, one, true)).toBe(expected.withOption);
});
