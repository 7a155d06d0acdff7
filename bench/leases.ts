/**
 * `npm run bench:leases`: the CPU time of three members while a client keeps
 * leases alive through one follower, for 10 s longer than their TTL. Measures this tree, and each given etcd binary or else upstream's.
 *
 * Like etcd's Go client, the client renews after a third of the TTL, and repeats an unanswered request every 500 ms.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../src/client/methods.ts";
import { GrpcClient } from "../src/grpc/client.ts";
import { createNodePlatform, createStderrLogger } from "../src/platform/node/index.ts";
import { RunningCluster } from "./cluster.ts";
import { connect } from "./connect.ts";
import { commandsOf } from "./contenders.ts";
import { forEach } from "./database.ts";
import { print } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { atEqualPriority } from "./servers.ts";

const resendMs = 500;
const concurrentGrants = 500;

/** Keeps every `streams`-th lease alive. @returns the number of responses. */
async function keepAlive(
  { leases, streams }: OptionsOf<"leases">,
  client: GrpcClient,
  firstId: number,
  end: Promise<void>,
): Promise<number> {
  const { path, request, response } = methods.leaseKeepAlive;
  const stream = client.stream(path, {});
  const dueMs = new Map<bigint, number>();
  for (let id = firstId; id <= leases; id += streams) dueMs.set(BigInt(id), 0);
  let responses = 0;
  const send = async (): Promise<void> => {
    while (dueMs.size > 0) {
      const nowMs = performance.now();
      const due = [...dueMs].filter(([, atMs]) => atMs <= nowMs);
      for (const [ID] of due) await stream.send(request.encode({ ID }).finish());
      await sleep(resendMs);
    }
  };
  const receive = async (): Promise<void> => {
    for await (const bytes of stream) {
      const { ID, TTL } = response.decode(bytes);
      responses++;
      if (TTL <= 0n) dueMs.delete(ID);
      else if (dueMs.has(ID)) dueMs.set(ID, performance.now() + (Number(TTL) * 1000) / 3);
    }
  };
  await Promise.race([end, Promise.all([send(), receive()])]).catch((error: unknown) => {
    console.error(`a stream failed: ${String(error)}`);
    process.exitCode = 1;
  });
  dueMs.clear();
  await end;
  return responses;
}

async function run(options: OptionsOf<"leases">, command: string): Promise<string[]> {
  const { leases, ttl: ttlSeconds, streams, work } = options;
  const { network, clock } = createNodePlatform({ log: createStderrLogger("fatal") });
  const cluster = await RunningCluster.start(atEqualPriority({ name: "etcd", command, args: [] }), work, 3, {
    isSplit: false,
  });
  const leader = connect(cluster.ports[0]);
  try {
    await forEach(leases, concurrentGrants, (at) =>
      leader.call(methods.leaseGrant, { ID: BigInt(at + 1), TTL: BigInt(ttlSeconds) }),
    );
    const connection = await network.connect({ host: "127.0.0.1", port: cluster.ports[1] });
    const follower = new GrpcClient(connection, { clock, authority: "127.0.0.1" });
    const cpuBefore = cluster.cpuSeconds();
    const end = sleep((ttlSeconds + 10) * 1000);
    const responses = await Promise.all(
      Array.from({ length: streams }, (_, at) => keepAlive(options, follower, at + 1, end)),
    );
    const cpuSeconds = cluster.cpuSeconds() - cpuBefore;
    follower.close();
    const alive = (await leader.call(methods.leaseList, {})).leases.length;
    const peakMiB = cluster.memory().peak / 2 ** 20;
    return [
      command,
      String(alive),
      String(responses.reduce((sum, count) => sum + count)),
      cpuSeconds.toFixed(1),
      peakMiB.toFixed(0),
    ];
  } finally {
    leader.close();
    await cluster.stop();
  }
}

export async function leases(options: OptionsOf<"leases">): Promise<void> {
  const rows = [["program", `alive of ${options.leases}`, "responses", "CPU s", "peak MiB"]];
  for (const command of commandsOf(options, "etcd37")) rows.push(await run(options, command));
  print(rows);
}
