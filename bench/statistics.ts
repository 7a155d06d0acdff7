/**
 * CPU cost of the request statistics.
 *
 *     npm run build && node scripts/run-ts.mjs bench/statistics.ts
 *
 * A difference of one percent between two processes is lost in noise, so the code that runs for each request is timed alone and
 * compared with the CPU time that a built member spends on a request. That member is alone, without TLS and saturated with small
 * requests: the case in which a request is cheapest. Many clients cannot share a connection, so that scenario is
 * compared with one request in flight on each of 256 connections.
 */
import { join } from "node:path";
import type { HandledCall, MethodStats } from "../src/grpc/calls.ts";
import { memberConfig } from "../src/server/contract/config.ts";
import type { Member } from "../src/server/contract/member.ts";
import { WriteTimeline } from "../src/server/contract/write-timeline.ts";
import { RequestStatistics } from "../src/server/statistics/request-statistics.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../test/support/process.ts";
import { median } from "./quantiles.ts";
import { clock, RawClient } from "./raw-client.ts";
import { keyOf, put, range } from "./requests.ts";

const rounds = 3;
const calls = 1_000_000;
const memberRequests = 30_000;
const concurrency = 256;
/** A five-second interval at 20,000 requests a second. */
const callsPerInterval = 100_000;

interface Scenario {
  readonly name: string;
  readonly keys: number;
  readonly clients: number;
  readonly key: (index: number) => string;
}

const podKey = (index: number): string => `/registry/pods/default/web-${index}`;
const letters = (index: number): string => index.toString(26).replace(/\d/g, (digit) => "qrstuvwxyz"[Number(digit)]);
const scenarios: readonly Scenario[] = [
  { name: "1,000 keys, 1 client", keys: 1_000, clients: 1, key: podKey },
  { name: "1,000,000 keys", keys: calls, clients: 1, key: podKey },
  { name: "10,000 clients", keys: 1_000, clients: 10_000, key: podKey },
  { name: "1,000,000 prefixes", keys: calls, clients: 1, key: (index) => `/tenants/${letters(index)}/key` },
];

/** Has the fields that the statistics read. */
class Call {
  readonly receivedMessages = 1;
  readonly totalReceivedBytes = 300;
  readonly totalSentBytes = 30;
  readonly isSending = false;
  readonly remote = { host: "10.0.0.1", port: 1 };
  readonly connection = { identity: undefined };
  profile: unknown = undefined;
  readonly method: MethodStats;
  readonly #userAgent: string;

  constructor(method: MethodStats, userAgent: string) {
    this.method = method;
    this.#userAgent = userAgent;
  }

  metadata(name: string): string | undefined {
    return name === "user-agent" ? this.#userAgent : undefined;
  }
}

/** @returns microseconds of CPU per call, garbage collection included. */
function timeStatistics({ keys, clients, key }: Scenario): number {
  const member = { platform: { clock }, config: memberConfig({ dataDir: "unused" }), auth: { isEnabled: false } };
  const statistics = new RequestStatistics({ ...member, writeTimeline: new WriteTimeline() } as unknown as Member);
  const method = { method: "Put", type: "unary" } as MethodStats;
  const connections = Array.from({ length: clients }, (_, index) => new Call(method, `client/${index}`));
  const allKeys = Array.from({ length: keys }, (_, index) => Buffer.from(key(index)));
  const round = (): number => {
    const before = process.cpuUsage();
    for (let index = 0; index < calls; index++) {
      const call = connections[index % clients] as unknown as HandledCall;
      call.profile = undefined;
      statistics.noteKey(call, allKeys[index % keys]);
      statistics.onHandled(call, 0, 1.5);
      if (index % callsPerInterval === 0) statistics.window.closeInterval();
    }
    const { user, system } = process.cpuUsage(before);
    return (user + system) / calls;
  };
  return median(Array.from({ length: rounds }, round));
}

/** @returns microseconds of the member's CPU per request. */
async function timeMember(
  server: ServerProcess,
  connections: number,
  path: string,
  request: (index: number) => Uint8Array,
): Promise<number> {
  const cpuSeconds = async (): Promise<number> =>
    Number(/^process_cpu_seconds_total (.*)$/m.exec(await (await fetch(`${server.endpoint}/metrics`)).text())?.[1]);
  const clients = await Promise.all(Array.from({ length: connections }, () => RawClient.connect(server.port)));
  const before = await cpuSeconds();
  await new Promise<void>((resolve) => {
    let [sent, responses] = [0, 0];
    const send = (client: RawClient): void =>
      client.unary(path, request(sent++), () => {
        if (++responses === memberRequests) resolve();
        else if (sent < memberRequests) send(client);
      });
    for (let count = 0; count < concurrency; count++) send(clients[count % connections]);
  });
  const seconds = (await cpuSeconds()) - before;
  for (const client of clients) client.close();
  return (seconds * 1e6) / memberRequests;
}

async function timeRequests(server: ServerProcess, connections: number): Promise<{ putUs: number; getUs: number }> {
  const [puts, gets]: number[][] = [[], []];
  for (let round = 0; round < rounds; round++) {
    puts.push(await timeMember(server, connections, "/etcdserverpb.KV/Put", (index) => put(keyOf(index))));
    gets.push(await timeMember(server, connections, "/etcdserverpb.KV/Range", (index) => range(keyOf(index), false)));
  }
  const [putUs, getUs] = [median(puts), median(gets)];
  console.log(`member, ${connections} connection(s): ${putUs.toFixed(1)} µs per put, ${getUs.toFixed(1)} µs per get`);
  return { putUs, getUs };
}

const folder = temporaryFolder();
const server = await ServerProcess.start({
  command: join("bin", "etcd"),
  dataDir: join(folder, "data"),
  env: { ETCD_VERIFY: "" },
});
try {
  const [pipelined, separate] = [await timeRequests(server, 1), await timeRequests(server, concurrency)];
  for (const scenario of scenarios) {
    const us = timeStatistics(scenario);
    const { putUs, getUs } = scenario.clients === 1 ? pipelined : separate;
    const share = (total: number): string => `${((100 * us) / total).toFixed(1)} %`;
    console.log(`${scenario.name}: ${us.toFixed(2)} µs, ${share(putUs)} of a put, ${share(getUs)} of a get`);
  }
} finally {
  await server.kill();
  removeFolder(folder);
}
