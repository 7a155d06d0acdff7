/** Generated schedules of watches, writes, progress requests and lost connections, with a delay between proxy and member. */
import { expect, onTestFinished, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { connectionPair } from "../../../test/support/memory-connection.ts";
import { channelTo } from "../../../test/support/retiring-front.ts";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { startVirtualProxy } from "../../../test/support/virtual-proxy.ts";
import { methods } from "../../client/methods.ts";
import { Client } from "../../client/tools/client.ts";
import { allWatches } from "../../client/tools/watch-stream.ts";
import type { Connection } from "../../platform/network.ts";
import { SeededRandom } from "../../platform/virtual/index.ts";
import { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const seeds = Array.from({ length: Number(process.env["QUORATE_RUNS"] ?? fullOr(12, 4)) }, (_, at) => firstSeed + at);

async function start(seed: number) {
  const random = new SeededRandom(seed);
  const below = (limit: number): number => random.uint32() % limit;
  const delayMs = 5 + below(15);
  const running = await ServiceMember.start();
  onTestFinished(() => running.run(running.member.stop()));
  const { clock, network } = running.platform;
  const links: Connection[] = [];
  const forward = (from: Connection, to: Connection): void => {
    const close = (): void => to.destroy();
    const data = (chunk: Uint8Array): void => {
      const copy = Buffer.from(chunk);
      clock.setTimer(() => void to.write(copy), delayMs);
    };
    from.setHandlers({ data, end: close, drained() {}, closed: close });
  };
  await network.listen({ host: "10.0.0.1", port: 2400 }, (link) => {
    const [near, far] = connectionPair(clock);
    running.server.handleConnection(far);
    links.push(link);
    forward(link, near);
    forward(near, link);
  });
  const client = new Client((await startVirtualProxy(running, channelTo(running, 2400))).channel);
  const direct = running.connect().client;
  const writes: { key: string; revision: bigint }[] = [];
  const put = async (key: string): Promise<bigint> => {
    const { header } = await running.run(call(direct, methods.put, { key: Buffer.from(key) }));
    writes.push({ key, revision: header!.revision });
    return header!.revision;
  };
  const watch = async (key: string, startRevision: bigint) => {
    const stream = await running.run(client.open(methods.watch));
    const events: bigint[] = [];
    /** Each progress response, with the number of events before it. */
    const reports: { revision: bigint; delivered: number }[] = [];
    void (async () => {
      for await (const response of stream) {
        events.push(...response.events.map(({ kv }) => kv!.modRevision));
        if (response.watchId === allWatches)
          reports.push({ revision: response.header!.revision, delivered: events.length });
      }
    })().catch(() => undefined);
    void stream.send({ createRequest: WatchCreateRequest.create({ key: Buffer.from(key), startRevision }) });
    const expected = (): bigint[] =>
      writes.filter((write) => write.key === key && write.revision >= startRevision).map(({ revision }) => revision);
    return { events, reports, expected, requestProgress: () => void stream.send({ progressRequest: {} }) };
  };
  const disconnect = (): void => {
    expect(links).not.toEqual([]);
    for (const link of links.splice(0)) link.destroy();
  };
  return { below, delayMs, put, watch, disconnect, wait: (ms: number) => running.scheduler.runFor(ms) };
}

test.each(seeds)("progress never precedes an undelivered event: seed %i", async (seed) => {
  const { below, delayMs, put, watch, disconnect, wait } = await start(seed);
  const keys = ["a", "b", "c"].slice(0, 1 + below(3));
  const anyKey = (): string => keys[below(keys.length)];
  const watches = [await watch(anyKey(), await put("other"))];
  await wait(1000);
  for (let round = 0; round < 30; round++) {
    const revision = await put(anyKey());
    await wait(below(300));
    if (below(4) > 0) disconnect();
    // In the past, at the next revision, or in the future.
    if (below(4) === 0) watches.push(await watch(anyKey(), BigInt(1 + below(Number(revision) + 3))));
    for (let step = 0; step < 3; step++) {
      for (const { requestProgress } of watches) if (below(2) === 0) requestProgress();
      await wait(below(50 + 6 * delayMs));
      if (below(2) === 0) await put(anyKey());
    }
    await wait(1000);
  }
  for (let count = 0; count < 3; count++) await put("other");
  for (const { requestProgress } of watches) requestProgress();
  await wait(1000);
  for (const { events, reports, expected } of watches) {
    expect(events).toEqual(expected());
    expect(reports).not.toEqual([]);
    expect(reports.filter(({ revision, delivered }) => events.slice(delivered).some((at) => at <= revision))).toEqual(
      [],
    );
  }
});

test.each(seeds)("a watch at the revision after a list is synced in one round trip: seed %i", async (seed) => {
  const { below, delayMs, put, watch, wait } = await start(seed);
  const idle = await watch("idle", 0n);
  await wait(1000);
  const roundTripMs = 2 * delayMs + 4;
  for (let round = 0; round < 20; round++) {
    const key = `key${round}`;
    const listed = await watch(key, (await put("other")) + 1n);
    await wait(delayMs + 2 + below(delayMs));
    const revision = await put(key);
    idle.requestProgress();
    await wait(delayMs + 4);
    expect(listed.events).toEqual([revision]);
    await wait(roundTripMs);
    expect(idle.reports.slice(round)).toMatchObject([{ revision }]);
    await wait(below(100));
  }
});
