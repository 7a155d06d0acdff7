/** The load generator of the production scenario, a separate process. Takes a {@link LoadJob} as JSON and prints the result. */
import { setTimeout as sleep } from "node:timers/promises";
import { WatchRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { RawClient } from "../raw-client.ts";
import * as requests from "../requests.ts";
import { connectionsMax, keyBytes, keyCount, type LoadJob, type LoadResult, valueBytes } from "./loads.ts";

type Request = (client: number) => Promise<void>;

const job = JSON.parse(process.argv[2]) as LoadJob;
const connect = (index: number): Promise<RawClient> => RawClient.connect(job.ports[index % job.ports.length], job.tls);
const keyOf = (index: number): Buffer => Buffer.from(String(index).padStart(keyBytes, "k"));
const value = Buffer.alloc(valueBytes, "v");

function call(client: RawClient, method: string, body: Uint8Array): Promise<void> {
  return new Promise((resolve) => client.unary(`/etcdserverpb.KV/${method}`, body, () => resolve()));
}

async function unary(method: string, bodies: readonly Uint8Array[]): Promise<Request> {
  const clients = await Promise.all(
    Array.from({ length: Math.min(job.clients, connectionsMax) }, (_, at) => connect(at)),
  );
  return (client) => call(clients[client % clients.length], method, bodies[Math.floor(Math.random() * bodies.length)]);
}

/** Watches `key` on a follower. @returns a function that runs `trigger` and resolves at the stream's next response. */
async function watchOnFollower(key: Uint8Array) {
  let arrived = (): void => undefined;
  const stream = (await connect(1)).stream("/etcdserverpb.Watch/Watch", () => arrived());
  const next = (trigger: () => void): Promise<void> =>
    new Promise((resolve) => {
      arrived = resolve;
      trigger();
    });
  await next(() => stream.sendMessage(requests.watch(key), false));
  return { stream, next };
}

const operations: Record<LoadJob["operation"], () => Promise<Request>> = {
  put: () =>
    unary(
      "Put",
      Array.from({ length: keyCount }, (_, index) => requests.put(keyOf(index), value)),
    ),
  range: () => unary("Range", [requests.range(Buffer.from("foo"), false)]),
  async watch() {
    const [writer, { next }] = await Promise.all([connect(0), watchOnFollower(keyOf(0))]);
    const put = requests.put(keyOf(0), value);
    return () => next(() => void call(writer, "Put", put));
  },
  async progress() {
    const [writer, { stream, next }] = await Promise.all([connect(0), watchOnFollower(Buffer.from("unwritten"))]);
    const put = requests.put(keyOf(0), value);
    setInterval(() => void call(writer, "Put", put), 7);
    const request = WatchRequest.encode(WatchRequest.create({ progressRequest: {} })).finish();
    return () => next(() => stream.sendMessage(request, false));
  },
};

/** As in etcd's load generator, a request is timed from when it is sent, and time lost in a stall is not made up. */
async function run(request: Request): Promise<LoadResult> {
  const latencies: number[] = [];
  const startedMs = performance.now();
  let dueMs = startedMs;
  let left = job.total;
  const loop = async (client: number): Promise<void> => {
    while (left-- > 0) {
      if (job.rate !== undefined) {
        dueMs = Math.max(dueMs + 1000 / job.rate, performance.now());
        if (dueMs > performance.now()) await sleep(dueMs - performance.now());
      }
      const sentMs = performance.now();
      await request(client);
      latencies.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: job.clients }, (_, client) => loop(client)));
  const perSecond = job.total / ((performance.now() - startedMs) / 1000);
  latencies.sort((a, b) => a - b);
  return { perSecond, p50: latencies[job.total >> 1], p99: latencies[Math.floor(job.total * 0.99)] };
}

const result = await run(await operations[job.operation]());
process.stdout.write(JSON.stringify(result), () => process.exit(0));
