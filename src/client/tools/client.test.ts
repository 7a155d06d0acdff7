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
import { parseEndpoint, usesTls, wholeEndpoints } from "../endpoint.ts";
import { methods } from "../methods.ts";
import { fetchStreamedRange } from "./encoded-range.ts";
import { Watches } from "./watches.ts";
import { refusingPort } from "../../../test/support/refusing-port.ts";

const clock = new NodeClock();
const network = new NodeNetwork();
const closing: (() => Promise<void> | void)[] = [];

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** Starts a server whose methods `register` gives. @returns its endpoint. */
async function serve(register: (server: GrpcServer) => void): Promise<string> {
  const server = new GrpcServer({ clock });
  register(server);
  const listener: Listener = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) =>
    server.handleConnection(connection),
  );
  closing.push(() => listener.close());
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
  closing.push(() => client.close());
  return client;
}

/** An endpoint where nobody listens. */
async function refusing(): Promise<string> {
  const { port, close } = await refusingPort();
  closing.push(close);
  return `127.0.0.1:${port}`;
}

const key = Buffer.from("k");

test("a read is sent again when the member was unavailable, a write is not", async () => {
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

test("a token that the client was given goes with every call, and is not renewed", async () => {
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

test("the pieces of a streamed range make one answer", async () => {
  const header = { ...ResponseHeader.create(), revision: 10n };
  const kv = (name: string) => ({ ...KeyValue.create(), key: Buffer.from(name) });
  const pieces = [{ kvs: [kv("a"), kv("b")] }, { kvs: [kv("c")], header, more: true, count: 7n }];
  const endpoint = await serve((server) => {
    server.serverStream(methods.rangeStream.path, (call) => {
      for (const piece of pieces) {
        const rangeResponse = { ...RangeResponse.create(), ...piece };
        call.send(RangeStreamResponse.encode({ rangeResponse }).finish());
      }
      call.end();
    });
  });
  const { kvs, ...rest } = await fetchStreamedRange(connect([endpoint]), { key });
  expect([...kvs].map((one) => Buffer.from(one.key).toString())).toEqual(["a", "b", "c"]);
  expect(rest).toEqual({ header, more: true, count: 7n });
});

test("an endpoint that is down does not matter when another one answers", async () => {
  const endpoint = await serve((server) => {
    server.unary(methods.range.path, (call) => call.respond(RangeResponse.encode(RangeResponse.create()).finish()));
  });
  const client = connect([await refusing(), endpoint]);
  for (let count = 0; count < 3; count++) await client.call(methods.range, { key });
});

test("a call without any server ends at its deadline, with Go's words, and the log says why", async () => {
  const warnings: string[] = [];
  const endpoint = await refusing();
  const client = connect([endpoint], warnings);
  await expect(client.call(methods.range, { key }, { timeoutMs: 300 })).rejects.toThrow("context deadline exceeded");
  expect(JSON.parse(warnings[0])).toMatchObject({
    method: "/etcdserverpb.KV/Range",
    attempt: 0,
    error: `rpc error: code = DeadlineExceeded desc = latest balancer error: connection error: desc = "transport: Error while dialing: dial tcp ${endpoint}: connect: connection refused"`,
  });
});

test("nothing is sent to a server that has not said a word, and its connection is not taken for one that serves", async () => {
  const received: number[] = [];
  const silent = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    // HTTP/2's preface and the settings come in any case.
    connection.setHandlers({
      data: (chunk) => void received.push(chunk.length),
      end: () => connection.destroy(),
      drained() {},
      closed() {},
    });
  });
  closing.push(() => silent.close());
  const endpoint = "port" in silent.address ? `127.0.0.1:${silent.address.port}` : "";
  await expect(connect([endpoint]).call(methods.put, { key }, { timeoutMs: 300 })).rejects.toThrow(
    "context deadline exceeded",
  );
  expect(received.reduce((sum, size) => sum + size, 0)).toBeLessThan(128);
  const answering = await serve((server) => {
    server.unary(methods.range.path, (call) => call.respond(RangeResponse.encode(RangeResponse.create()).finish()));
  });
  const client = connect([endpoint, answering]);
  for (let count = 0; count < 3; count++) await client.call(methods.range, { key });
});

test("a server that hangs up before its first word is named in the log", async () => {
  const rude = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    connection.setHandlers({ data: () => connection.end(), end() {}, drained() {}, closed() {} });
  });
  closing.push(() => rude.close());
  const warnings: string[] = [];
  const endpoint = "port" in rude.address ? `127.0.0.1:${rude.address.port}` : "";
  const call = connect([endpoint], warnings).call(methods.put, { key }, { timeoutMs: 1000 });
  await expect(call).rejects.toThrow("context deadline exceeded");
  expect(warnings.join()).toContain('connection error: desc = \\"error reading server preface: EOF\\"');
});

test("texts of etcd stand bare, others with their code", async () => {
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

test("a watch goes on behind the last event after its stream was lost", async () => {
  const asked: bigint[] = [];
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
        asked.push(WatchRequest.decode(bytes).createRequest?.startRevision ?? -1n);
        send(call, { created: true });
        if (asked.length === 1) {
          send(call, { events: [event(11n)] });
          call.fail(Code.Unavailable, "etcdserver: no leader");
        } else send(call, { events: [event(12n)] });
      });
    });
  });
  const watches = new Watches(connect([endpoint]));
  closing.push(() => watches.close());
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
  expect(asked).toEqual([0n, 12n]);
});

test("endpoints are read in all of etcd's forms", () => {
  expect(parseEndpoint("10.0.0.1:2379")).toMatchObject({ address: { host: "10.0.0.1", port: 2379 }, tls: "optional" });
  expect(parseEndpoint("http://[::1]:2379/x")).toMatchObject({ address: { host: "::1", port: 2379 }, tls: "never" });
  expect(parseEndpoint("https://example.com:1")).toMatchObject({ authority: "example.com:1", tls: "required" });
  expect(parseEndpoint("unixs:///run/e.sock")).toMatchObject({ address: { path: "/run/e.sock" }, tls: "required" });
  expect(parseEndpoint("unix:e.sock")).toMatchObject({ address: { path: "e.sock" }, authority: "e.sock" });
});

test("what no host is, or has no port, is not dialled but explained in Go's words", () => {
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

test("user and password of an endpoint reach neither a resolver nor the other end", () => {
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

test("a password with a comma stays whole in a list of endpoints", () => {
  const whole = ["http://root:a,b@a:1", "b:1", "http://root:a@b,c,d@c:1"];
  expect(wholeEndpoints(whole.join(", ").split(","))).toEqual(whole);
  const apart = ["http://root:a@a:1", "root:a@b:1", ""];
  expect(wholeEndpoints(apart)).toEqual(apart);
});

test.each([
  ["https://a:1", "a"],
  ["https://[::1]:1", "::1"],
  ["a:1", "a"],
  ["unixs://localhost:1", "localhost"],
  ["unixs:///run/etcd/m0.sock", "m0.sock"],
])("the server behind %s must be %s", (text, name) => expect(parseEndpoint(text).serverName).toBe(name));

test.each([
  ["https://a:1", "http://b:1", { without: false, withOption: false }],
  ["https://a:1", "b:1", { without: true, withOption: true }],
  ["http://a:1", "b:1", { without: false, withOption: true }],
  ["a:1", "b:1", { without: false, withOption: true }],
  ["http://a:1", "https://b:1", { without: true, withOption: true }],
  ["https://a:1", "unix://b:1", { without: true, withOption: true }],
])("behind %s, whether %s is reached over TLS without and with a TLS option: %j", (first, text, expected) => {
  const [one, other] = [parseEndpoint(first), parseEndpoint(text)];
  expect(usesTls(other, one, false)).toBe(expected.without);
  expect(usesTls(other, one, true)).toBe(expected.withOption);
});
