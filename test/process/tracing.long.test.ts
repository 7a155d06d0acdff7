/** `--enable-distributed-tracing` with an in-process collector. */
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import * as rpc from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { TraceCollector } from "../support/trace-collector.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const traceId = "0af7651916cd43dd8448eb211c80319c";
const callerSpan = "b7ad6b7169203331";

let folder: string;
let collector: TraceCollector;
let server: ServerProcess | undefined;
beforeEach(() => {
  folder = temporaryFolder();
  collector = new TraceCollector(platform);
});
afterEach(async () => {
  await server?.kill();
  await collector.close();
  removeFolder(folder);
});

async function start(port: number, ...more: string[]): Promise<ServerProcess> {
  const args = [
    "--enable-distributed-tracing",
    `--distributed-tracing-address=127.0.0.1:${port}`,
    "--distributed-tracing-instance-id=one",
    ...more,
  ];
  server = await ServerProcess.start({ dataDir: join(folder, "data"), args });
  return server;
}

/** Makes one call with the given `traceparent` header. */
async function callWith(member: ServerProcess, path: string, request: Uint8Array, traceparent: string): Promise<void> {
  const connection = await platform.network.connect({ host: "127.0.0.1", port: member.port });
  const client = new GrpcClient(connection, { clock: platform.clock, authority: "member" });
  await client.unary(path, request, { metadata: { traceparent }, timeoutMs: defaultTimeoutMs });
  client.close();
}

test("the member continues a caller's sampled trace, and ignores an unsampled one", async () => {
  const member = await start(await collector.start());
  const range = rpc.RangeRequest.encode(rpc.RangeRequest.create({ key: Buffer.from("k") })).finish();
  const written = rpc.PutRequest.encode(rpc.PutRequest.create({ key: Buffer.from("k") })).finish();
  await callWith(member, methods.range.path, range, `00-${traceId}-${callerSpan}-01`);
  await callWith(member, methods.put.path, written, `00-${traceId}-${callerSpan}-00`);
  await callWith(member, methods.put.path, written, "00-nonsense-01");
  await member.stop();
  expect(collector.spans).toHaveLength(2);
  const [span, inner] = collector.spans;
  expect(inner).toMatchObject({
    name: "range",
    traceId,
    parent: span.id,
    attributes: { range_begin: "k" },
    events: [],
  });
  expect(span).toMatchObject({
    resource: { "service.name": "etcd", "service.instance.id": "one" },
    name: "etcdserverpb.KV/Range",
    traceId,
    parent: callerSpan,
    status: new Uint8Array(0),
    attributes: {
      "rpc.system": "grpc",
      "rpc.service": "etcdserverpb.KV",
      "rpc.method": "Range",
      "rpc.grpc.status_code": "0",
      "net.sock.peer.addr": "127.0.0.1",
    },
  });
  expect(span.times[0]).toBeLessThanOrEqual(span.times[1]);
});

test("all calls are sampled at a rate of a million per million, and none at the rate of 0", async () => {
  const port = await collector.start();
  const all = await start(
    port,
    "--distributed-tracing-sampling-rate=1000000",
    "--distributed-tracing-service-name=mine",
  );
  await withClient(all.endpoint, async (client) => {
    for (let index = 0; index < 600; index++) await put(client, `k${index}`, "v");
    await expect(client.call(methods.put, {}, { timeoutMs: defaultTimeoutMs })).rejects.toThrow("key is not provided");
  });
  // A full batch is exported immediately; the rest at shutdown.
  await eventually("the first batch arrives", async () => expect(collector.spans.length).toBeGreaterThanOrEqual(512));
  await all.stop();
  const puts = collector.spans.filter(({ name }) => name === "etcdserverpb.KV/Put");
  expect(puts).toHaveLength(601);
  expect(new Set(puts.map((span) => span.traceId)).size).toBe(601);
  expect(puts.at(-1)).toMatchObject({
    parent: "",
    resource: { "service.name": "mine" },
    attributes: { "rpc.grpc.status_code": "3" },
    status: new Uint8Array(0),
  });
  collector.spans.length = 0;
  const none = await start(port);
  await withClient(none.endpoint, (client) => put(client, "k", "v"));
  await none.stop();
  expect(collector.spans).toEqual([]);
});

test("with an unreachable collector the member serves and shuts down normally", async () => {
  const member = await start(1, "--distributed-tracing-sampling-rate=1000000");
  await withClient(member.endpoint, async (client) => {
    for (let index = 0; index < 600; index++) await put(client, "k", String(index));
  });
  expect(await member.stop()).toBe(0);
  expect(member.lines.join("\n")).toContain('"msg":"traces cannot be exported"');
});
