/** Sends traced calls to a member and collects the spans that it exports. */
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { call, TypedStream } from "../support/service-member.ts";
import { type ReceivedSpan, TraceCollector } from "../support/trace-collector.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
export const traceId = "0af7651916cd43dd8448eb211c80319c";
export const callerSpan = "b7ad6b7169203331";
const options = { metadata: { traceparent: `00-${traceId}-${callerSpan}-01` } };

/** The compared part of a span; IDs and times differ between runs. */
type ComparableSpan = Omit<ReceivedSpan, "id" | "times">;

/** The spans that a server exports for the calls that `drive` makes. */
export async function spansOf(
  drive: (client: GrpcClient) => Promise<void>,
  command?: string,
  ...flags: readonly string[]
): Promise<ReceivedSpan[]> {
  const collector = new TraceCollector(platform);
  const port = await collector.start();
  const args = ["--enable-distributed-tracing", `--distributed-tracing-address=127.0.0.1:${port}`, ...flags];
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const dataDir = join(folder, "data");
  const server = await ServerProcess.start({ dataDir, args, ...(command === undefined ? {} : { command }) });
  const connection = await platform.network.connect({ host: "127.0.0.1", port: server.port });
  const client = new GrpcClient(connection, { clock: platform.clock, authority: "member" });
  try {
    await drive(client);
  } finally {
    client.close();
    // The server flushes its last spans at shutdown.
    await server.stop();
    await collector.close();
  }
  return collector.spans;
}

/** Sorts spans by name and key, drops the fields that vary, and replaces the parent ID by the parent's name. */
export function comparableSpans(spans: readonly ReceivedSpan[]): ComparableSpan[] {
  const nameOf = (id: string): string => spans.find((span) => span.id === id)?.name ?? id;
  const order = ({ name, attributes }: ComparableSpan): string =>
    `${name} ${attributes["key"] ?? attributes["id"] ?? ""}`;
  return spans
    .map(({ times: _times, id: _id, parent, attributes, ...span }) => {
      // Upstream 3.6 omits the client's address if a call fails immediately.
      const {
        "net.sock.peer.addr": _host,
        "net.sock.peer.port": _peer,
        "server.port": _server,
        ...stable
      } = attributes;
      return { ...span, attributes: stable, parent: nameOf(parent) };
    })
    .sort((one, other) => (order(one) < order(other) ? -1 : 1));
}

export const isCall = ({ kind }: { readonly kind: number }): boolean => kind === 2;
const key = Buffer.from("k");

export async function callEach(client: GrpcClient): Promise<void> {
  await call(client, methods.range, { key, limit: 3n }, options);
  await call(client, methods.put, { key, value: key }, options);
  await call(client, methods.txn, { success: [{ requestPut: { key } }] }, options);
  await call(client, methods.deleteRange, { key }, options);
  await call(client, methods.leaseGrant, { ID: 7n, TTL: 60n }, options);
  await call(client, methods.leaseRevoke, { ID: 7n }, options);
  await call(client, methods.compact, { revision: 2n }, options);
  await expect(call(client, methods.put, {}, options)).rejects.toThrow("key is not provided");
  await expect(client.unary("/etcdserverpb.KV/Nothing", key, options)).rejects.toThrow("unknown method");
}

/**
 * Creates three watches and cancels one, sends three invalid create requests, and renews an existing and a missing
 * lease.
 */
export async function useStreams(client: GrpcClient): Promise<void> {
  await call(client, methods.leaseGrant, { ID: 7n, TTL: 60n });
  const watch = new TypedStream(client, methods.watch, options);
  const exchange = async (message: object): Promise<void> => {
    watch.send(message);
    await watch.next();
  };
  await exchange({ createRequest: { key, startRevision: 1n, progressNotify: true, prevKv: true, fragment: true } });
  await exchange({ createRequest: { rangeEnd: Buffer.alloc(1) } });
  await exchange({ createRequest: { key: Buffer.from("a"), rangeEnd: key } });
  await exchange({ createRequest: { key, watchId: 1n } });
  await exchange({ createRequest: { key, startRevision: -1n } });
  await exchange({ createRequest: { key, rangeEnd: Buffer.from("a") } });
  await exchange({ cancelRequest: { watchId: 1n } });
  const renewals = new TypedStream(client, methods.leaseKeepAlive, options);
  for (const ID of [7n, 8n]) {
    renewals.send({ ID });
    await renewals.next();
  }
  renewals.stream.halfClose();
  await expect(renewals.next()).rejects.toThrow("the stream is over");
  watch.stream.cancel();
  // Cancellation has no response; the response to a later call shows that it has arrived.
  await call(client, methods.status, {});
}

export async function streamRange(client: GrpcClient): Promise<void> {
  const range = new TypedStream(client, methods.rangeStream, options);
  range.send({ key, rangeEnd: Buffer.from("m"), limit: 3n });
  range.stream.halfClose();
  await range.next();
  await expect(range.next()).rejects.toThrow("the stream is over");
}
