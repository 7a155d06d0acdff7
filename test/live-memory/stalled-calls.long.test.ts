/**
 * Compares what stalled calls hold with what the client budget charges for them, for each kind of call and transport.
 *
 * A first group of calls fills the caches and empties the pools that such calls use. The growth of the live memory with a
 * second group is then held by that group alone.
 */
import { cpSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { checkPeriodMs } from "../../src/client-budget/holder.ts";
import { connect as connectClient, withClient } from "../support/client.ts";
import { issueCertificates } from "../support/cluster-tls.ts";
import { eventually } from "../support/eventually.ts";
import { isSample } from "../support/nightly-files.ts";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { cacheableKeys, type CallKind, callKinds, callsMax, fill, type Request } from "./calls.ts";
import { ProbedServer } from "./probed-server.ts";
import { bytesBeforeStalling, type Transport, transports } from "./transports.ts";

/** Under the first limit the row cache takes all keys, and under the second almost none. */
const limitsMiB = { cached: 2048, uncached: 256 };

/** A proxy holds whole responses, and must evict none. */
const proxyLimitMiB = 1024;

type Cell = readonly [keyof typeof callKinds, keyof typeof transports, keyof typeof limitsMiB];

const keysOf = <Key extends string>(table: Record<Key, unknown>): Key[] => Object.keys(table) as Key[];

const hasRangeStream = ({ isJson, listener }: Transport): boolean => !isJson && listener !== "grpc-proxy";

/** A transport does not depend on where a value comes from. */
const allCells = keysOf(callKinds).flatMap((kind): Cell[] => [
  [kind, "gRPC", "cached"],
  ...keysOf(transports)
    .filter((name) => !kind.startsWith("RangeStream") || hasRangeStream(transports[name]))
    .map((name): Cell => [kind, name, "uncached"]),
]);

const sample: Cell[] = [
  ["get of a large value", "gRPC", "uncached"],
  ["transaction with a large compare", "JSON", "uncached"],
];

const groupSize = callsMax / 2;
/** The buffer pool rounds sizes up. */
const roundingFactor = 1.25;
/** The objects of a connection and its call, and the unused part of its output buffers. */
const fixedBytes = 96 * 1024;

const folder = temporaryFolder();
const template = join(folder, "template");
const { authority, server: certificate } = issueCertificates(folder);

// A restored member has no WAL to replay.
beforeAll(async () => {
  const source = await ServerProcess.start({ dataDir: join(folder, "source"), args: ["--unsafe-no-fsync"] });
  const file = join(folder, "snapshot");
  try {
    await withClient(source.endpoint, fill);
    await runAsync(program("etcdctl"), [`--endpoints=${source.endpoint}`, "snapshot", "save", file]);
  } finally {
    await source.kill();
  }
  const restored = await runAsync(program("etcdutl"), ["snapshot", "restore", file, `--data-dir=${template}`]);
  expect(restored).toMatchObject({ code: 0 });
});

afterAll(() => removeFolder(folder));

test.each(isSample ? sample : allCells)("%s, %s, %s", compare);

async function compare(...[kind, transport, values]: Cell): Promise<void> {
  const target = await startTarget(transports[transport], limitsMiB[values]);
  const stallGroup = async (first: number): Promise<Usage> => {
    // One at a time, so that the memory of reads in progress is the same for both groups.
    for (let index = first; index < first + groupSize; index++) await stall(target, callKinds[kind], index);
    await (callKinds[kind] as CallKind).afterwards?.(target.client);
    return steadyUsage(target.server);
  };
  const [before, after] = [await stallGroup(0), await stallGroup(groupSize)];
  expect(await target.server.metric("quorate_client_evictions_total")).toBe(0);
  const [live, charged] = [(after.live - before.live) / groupSize, (after.charged - before.charged) / groupSize];
  expect(live, `${charged} bytes are charged for each call`).toBeLessThan(charged * roundingFactor + fixedBytes);
}

interface Target {
  /** The member, or the proxy in front of it. */
  readonly server: ProbedServer;
  readonly member: ProbedServer;
  /** A healthy client of the member. */
  readonly client: Client;
  send(request: Request): Socket;
}

async function startTarget(transport: Transport, limitMiB: number): Promise<Target> {
  const { listener, protocol } = transport;
  const own = temporaryFolder();
  onTestFinished(() => removeFolder(own));
  const [dataDir, path] = [join(own, "member"), join(own, "socket")];
  cpSync(template, dataDir, { recursive: true });
  const flags = listener === "unixs" ? [`--cert-file=${certificate.cert}`, `--key-file=${certificate.key}`] : [];
  const url = listener === "grpc-proxy" ? undefined : `${listener}://${path}`;
  const member = await ProbedServer.member(dataDir, limitMiB, url, flags);
  const server = url === undefined ? await ProbedServer.proxy(member, join(own, "proxy"), proxyLimitMiB) : member;
  const client = connectClient(member.process.endpoint);
  onTestFinished(() => client.close());
  // Fills the caches, so that they do not grow later.
  await client.call(methods.range, cacheableKeys);
  const send = (request: Request): Socket => {
    const socket =
      listener === "unixs"
        ? connectTls({ path, host: "127.0.0.1", ca: readFileSync(authority.cert), ALPNProtocols: [protocol] })
        : connect(url === undefined ? { host: "127.0.0.1", port: server.process.port } : { path });
    onTestFinished(() => void socket.destroy());
    transport.send(
      socket.on("error", () => undefined),
      request,
    );
    return socket;
  };
  return { server, member, client, send };
}

async function stall(target: Target, kind: CallKind, index: number): Promise<void> {
  const request = kind.request(index);
  const socket = target.send(request);
  if (kind.trigger !== undefined) {
    const watchers = (): Promise<number> => target.member.metric("etcd_debugging_mvcc_watcher_total");
    await eventually("the watcher exists", async () => (await watchers()) > index);
    await kind.trigger(target.client, index);
  }
  await eventually("the call has stalled", () =>
    request.isIncomplete === true
      ? socket.bytesWritten >= request.message.length / 2 && socket.writableLength === 0
      : socket.bytesRead >= bytesBeforeStalling,
  );
}

interface Usage {
  readonly live: number;
  readonly charged: number;
}

/** The server may still be filling the sockets, and the budget notices some changes only at its next check. */
function steadyUsage(server: ProbedServer): Promise<Usage> {
  let last: Usage | undefined;
  const isSteady = async (): Promise<Usage | false> => {
    const previous = last;
    last = { charged: await server.metric("quorate_client_held_bytes"), live: await server.liveBytes() };
    return previous?.charged === last.charged && Math.abs(previous.live - last.live) < fixedBytes && last;
  };
  return eventually("the memory is steady", isSteady, { pauseMs: checkPeriodMs });
}
