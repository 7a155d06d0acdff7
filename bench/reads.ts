/**
 * npm run bench:reads: reads from a database of 200 MB that the kernel has cached. All servers run concurrently and are measured
 * alternately, so that they see the same noise.
 */
import { PutRequest, TxnRequest, WatchRequest } from "../src/wire/gen/etcdserverpb/rpc.ts";
import { serversOf } from "./contenders.ts";
import { median } from "./quantiles.ts";
import { RawClient } from "./raw-client.ts";
import { print } from "./report.ts";
import { keyOf, list, put, range } from "./requests.ts";
import type { OptionsOf } from "./scenarios.ts";
import { RunningServer } from "./servers.ts";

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
async function measure(
  server: RunningServer,
  workload: Workload,
  client: RawClient,
  seconds: number,
): Promise<[number, number]> {
  const [startMs, startCpu] = [performance.now(), server.cpuSeconds()];
  let count = 0;
  const run = async (): Promise<void> => {
    for (; performance.now() - startMs < seconds * 1_000; count++)
      await send(client, workload.method, workload.request());
  };
  await Promise.all(Array.from({ length: workload.streams }, run));
  return [(count * 1_000) / (performance.now() - startMs), ((server.cpuSeconds() - startCpu) * 1e6) / count];
}

export async function reads(options: OptionsOf<"reads">): Promise<void> {
  const servers: { name: string; server: RunningServer; client: RawClient }[] = [];
  for (const [name, contender] of serversOf(options)) {
    const server = await RunningServer.start(contender, options.work);
    await fill(server);
    servers.push({ name, server, client: await RawClient.connect(server.port) });
  }
  const lines = [["", ...servers.flatMap(({ name }) => [`${name}, per s`, "CPU µs"])]];
  for (const [title, workload] of Object.entries(workloads)) {
    if (!title.includes(options.only)) continue;
    const createRequest = { key: keyOf(0), rangeEnd: keyOf(keyCount), prevKv: true };
    for (const { client } of workload.isWatched === true ? servers : []) {
      const watch = client.stream("/etcdserverpb.Watch/Watch", () => undefined);
      watch.sendMessage(WatchRequest.encode(WatchRequest.create({ createRequest })).finish(), false);
    }
    const results = servers.map((): [number, number][] => []);
    // The first round warms up.
    for (let round = 0; round <= options.rounds; round++) {
      for (const [at, { server, client }] of servers.entries())
        results[at].push(await measure(server, workload, client, options.seconds));
    }
    const figures = results.flatMap((rounds) => [0, 1].map((at) => median(rounds.slice(1).map((round) => round[at]))));
    lines.push([title, ...figures.map((figure) => figure.toFixed(0))]);
  }
  print(lines);
}
