/**
 * npm run bench:reads: reads of pages that are in the kernel's cache but not in the member's. The database is ten times
 * the member's page cache. All servers run concurrently and are measured alternately, so that they see the same noise.
 *
 *     npm run bench:reads -- [--baseline BIN/etcd] [--go PATH] [--only TEXT] [--seconds 2] [--rounds 3]
 */
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { PutRequest, TxnRequest, WatchRequest } from "../src/wire/gen/etcdserverpb/rpc.ts";
import { RawClient } from "./raw-client.ts";
import { median } from "./quantiles.ts";
import { print } from "./report.ts";
import { keyOf, list, put, range } from "./requests.ts";
import { atEqualPriority, RunningServer } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    baseline: { type: "string" },
    go: { type: "string", default: join(process.cwd(), "node_modules", ".cache", "peers", "etcd37") },
    only: { type: "string" },
    seconds: { type: "string", default: "2" },
    rounds: { type: "string", default: "3" },
  },
});

const keyCount = 200_000;
const value = Buffer.alloc(1_024, "v");
const pageKeys = 500;
/** The first half of the keys is written out of key order. */
const half = keyCount / 2;
const randomBelow = (limit: number): number => Math.floor(Math.random() * limit);

interface Workload {
  readonly streams: number;
  readonly method: "Range" | "Put";
  readonly request: () => Uint8Array;
  readonly isWatched?: boolean;
}

const get = (): Uint8Array => range(keyOf(randomBelow(keyCount)), false);
const workloads: Record<string, Workload> = {
  "get, 1 client": { streams: 1, method: "Range", request: get },
  "get, 100 clients": { streams: 100, method: "Range", request: get },
  "scattered list, 1 client": {
    streams: 1,
    method: "Range",
    request: () => list(keyOf(randomBelow(half - pageKeys)), pageKeys),
  },
  "scattered list, 8 clients": {
    streams: 8,
    method: "Range",
    request: () => list(keyOf(randomBelow(half - pageKeys)), pageKeys),
  },
  "sequential list, 1 client": {
    streams: 1,
    method: "Range",
    request: () => list(keyOf(half + randomBelow(half - pageKeys)), pageKeys),
  },
  "put watched with prev_kv, 100 clients": {
    streams: 100,
    method: "Put",
    request: () => put(keyOf(randomBelow(half)), value),
    isWatched: true,
  },
};

function send(client: RawClient, method: string, request: Uint8Array): Promise<unknown> {
  return new Promise((resolve) => client.unary(`/etcdserverpb.KV/${method}`, request, resolve));
}

async function fill({ port }: RunningServer): Promise<void> {
  const client = await RawClient.connect(port);
  for (let first = 0; first < keyCount; first += 125) {
    const numbers = Array.from({ length: 125 }, (_, at) => (first < half ? ((first + at) * 7_919) % half : first + at));
    const success = numbers.map((number) => ({ requestPut: PutRequest.create({ key: keyOf(number), value }) }));
    await send(client, "Txn", TxnRequest.encode(TxnRequest.create({ success })).finish());
  }
  client.close();
}

/** @returns requests per second, and microseconds of the server's CPU time per request. */
async function measure(server: RunningServer, workload: Workload, client: RawClient): Promise<[number, number]> {
  const [startMs, startCpu] = [performance.now(), server.cpuSeconds()];
  let count = 0;
  const run = async (): Promise<void> => {
    for (; performance.now() - startMs < Number(options.seconds) * 1_000; count++)
      await send(client, workload.method, workload.request());
  };
  await Promise.all(Array.from({ length: workload.streams }, run));
  return [(count * 1_000) / (performance.now() - startMs), ((server.cpuSeconds() - startCpu) * 1e6) / count];
}

const commands = { quorate: join(process.cwd(), "bin", "etcd"), baseline: options.baseline, etcd: options.go };
const servers: { name: string; server: RunningServer; client: RawClient }[] = [];
for (const [name, command] of Object.entries(commands)) {
  if (command === undefined || command === "") continue;
  const server = await RunningServer.start(
    atEqualPriority({ name: name === "etcd" ? name : "quorate", command, args: [] }),
    tmpdir(),
  );
  await fill(server);
  servers.push({ name, server, client: await RawClient.connect(server.port) });
}
const lines = [["", ...servers.flatMap(({ name }) => [`${name}, per s`, "CPU µs"])]];
for (const [title, workload] of Object.entries(workloads)) {
  if (!title.includes(options.only ?? "")) continue;
  const createRequest = { key: keyOf(0), rangeEnd: keyOf(keyCount), prevKv: true };
  for (const { client } of workload.isWatched === true ? servers : []) {
    const watch = client.stream("/etcdserverpb.Watch/Watch", () => undefined);
    watch.sendMessage(WatchRequest.encode(WatchRequest.create({ createRequest })).finish(), false);
  }
  const results = servers.map((): [number, number][] => []);
  // The first round warms up.
  for (let round = 0; round <= Number(options.rounds); round++) {
    for (const [at, { server, client }] of servers.entries()) results[at].push(await measure(server, workload, client));
  }
  const figures = results.flatMap((rounds) => [0, 1].map((at) => median(rounds.slice(1).map((round) => round[at]))));
  lines.push([title, ...figures.map((figure) => figure.toFixed(0))]);
}
print(lines);
// The watches end with their servers.
process.on("uncaughtException", () => undefined);
await Promise.all(servers.map(({ server }) => server.stop({ signal: "SIGKILL" })));
process.exit(0);
