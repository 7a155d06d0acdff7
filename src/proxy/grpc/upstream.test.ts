/** How the proxy's calls end: without a member, at their deadline, and when they are cancelled. */
import { expect, onTestFinished, test } from "vitest";
import { channelTo, startFront } from "../../../test/support/retiring-front.ts";
import { ServiceMember } from "../../../test/support/service-member.ts";
import { startVirtualProxy } from "../../../test/support/virtual-proxy.ts";
import { methods } from "../../client/methods.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { SeededRandom } from "../../platform/virtual/index.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { Client } from "../../client/tools/client.ts";
import { recipes } from "../../../test/support/recipe-methods.ts";

const key = Buffer.from("k");

/** The proxy's endpoint refuses connections until `connect` is called. */
async function start() {
  const running = await ServiceMember.start();
  onTestFinished(() => running.run(running.member.stop()));
  const { proxy, channel } = await startVirtualProxy(running, channelTo(running, 2400));
  const connect = async (): Promise<void> => {
    await startFront(running, { streamsMax: 1000 });
    await running.scheduler.runFor(10_000);
  };
  return { running, scheduler: running.scheduler, proxy, client: new Client(channel), connect };
}

test("without a member, a put waits for as long as its client, and a lock fails at once", async () => {
  const { running, scheduler, client, connect } = await start();
  const startMs = scheduler.nowMs;
  await expect(running.run(client.call(recipes.lock, { name: key }))).rejects.toThrow(
    /code = Unavailable desc = connection error/,
  );
  expect(scheduler.nowMs - startMs).toBeLessThan(1000);
  const abandoned = new AbortController();
  const puts = Promise.allSettled([
    client.call(methods.put, { key }),
    client.call(methods.put, { key }, { timeoutMs: 20_000 }),
    client.call(methods.put, { key }, { signal: abandoned.signal }),
  ]);
  await scheduler.runFor(60_000);
  abandoned.abort();
  await connect();
  expect((await running.run(puts)).map(({ status }) => status)).toEqual(["fulfilled", "rejected", "rejected"]);
  expect(running.member.store.currentRevision).toBe(2);
});

test.each(["cancellation", "deadline", "shutdown"])("a lock waiter's key is deleted after its %s", async (end) => {
  const { running, scheduler, proxy, client, connect } = await start();
  await connect();
  for (const ID of [1n, 2n]) await running.run(client.call(methods.leaseGrant, { ID, TTL: 600n }));
  await running.run(client.call(recipes.lock, { name: key, lease: 1n }));
  const cancellation = new AbortController();
  const options = end === "deadline" ? { timeoutMs: 2000 } : { signal: cancellation.signal };
  const waiter = client.call(recipes.lock, { name: key, lease: 2n }, options).catch(() => "failed");
  await scheduler.runFor(1000);
  // The holder's and the waiter's puts.
  expect(running.member.store.currentRevision).toBe(3);
  if (end === "cancellation") cancellation.abort();
  if (end === "shutdown") await proxy.stop();
  expect(await running.run(waiter)).toBe("failed");
  await scheduler.runFor(1000);
  expect(running.member.store.currentRevision).toBe(4);
});

test.each([
  [methods.leaseGrant.path, "etcdserver: request timed out", 1],
  [methods.leaseGrant.path, "a lost connection", 1],
  [methods.range.path, "etcdserver: request timed out", 1],
  [methods.range.path, "a lost connection", 2],
])("%s after %s is sent %i time(s)", async (path, failure, expected) => {
  const { running, client } = await start();
  const { clock, network } = running.platform;
  let calls = 0;
  await network.listen({ host: "10.0.0.1", port: 2400 }, (connection) => {
    const server = new GrpcServer({ clock });
    server.unary(path, (call) => {
      if (++calls > 1) call.respond(new Uint8Array(0));
      else if (failure === "a lost connection") server.close();
      else call.fail(Code.Unavailable, failure);
    });
    server.handleConnection(connection);
  });
  // Without the retries of the client.
  const connection = await running.run(client.channel.connection(undefined));
  const [{ status }] = await running.run(Promise.allSettled([connection.unary(path, new Uint8Array(0))]));
  expect([calls, status]).toEqual([expected, expected === 1 ? "rejected" : "fulfilled"]);
});

test.each([1, 2, 3, 4, 5, 6])(
  "a read that requires a leader is served by a member that has one: seed %i",
  async (seed) => {
    const random = new SeededRandom(seed + Number(process.env["QUORATE_SEED"] ?? 0));
    const running = await ServiceMember.start();
    onTestFinished(() => running.run(running.member.stop()));
    const { clock, network } = running.platform;
    const reads = [methods.range, methods.leaseTimeToLive, methods.leaseList, methods.memberList].map(
      ({ path }) => path,
    );
    const ports = Array.from({ length: 2 + (random.uint32() % 4) }, (_, index) => 2410 + index);
    let portWithLeader: number | undefined;
    let calls = 0;
    let { message }: { message: string } = reasons.noLeader;
    for (const port of ports) {
      const server = new GrpcServer({ clock });
      for (const path of [...reads, methods.leaseGrant.path]) {
        server.unary(path, (call) => {
          calls++;
          if (port === portWithLeader) call.respond(new Uint8Array(0));
          else call.fail(Code.Unavailable, message);
        });
      }
      await network.listen({ host: "10.0.0.1", port }, (connection) => server.handleConnection(connection));
    }
    const endpoints = ports.map((port) => `10.0.0.1:${port}`);
    const { channel } = await startVirtualProxy(running, { ...channelTo(running, 0), endpoints });
    // Without the retries of the client.
    const connection = await running.run(new Client(channel).channel.connection(undefined));
    const send = (path: string) =>
      running.run(connection.unary(path, new Uint8Array(0), { metadata: { hasleader: "true" } }));
    await expect(send(methods.range.path)).rejects.toThrow("no leader");
    calls = 0;
    await expect(send(methods.leaseGrant.path)).rejects.toThrow("no leader");
    expect(calls).toBe(1);
    for (let count = 0; count < 20; count++) {
      portWithLeader = ports[random.uint32() % ports.length];
      await expect(send(reads[random.uint32() % reads.length])).resolves.toBeDefined();
    }
    ({ message } = reasons.leaderChanged);
    for (let count = 0; count < 5; count++) await expect(send(methods.range.path)).resolves.toBeDefined();
  },
);
