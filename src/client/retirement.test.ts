/** Clients and the gRPC proxy on connections that stay open but take no new streams, in virtual time. */
import { describe, expect, onTestFinished, test } from "vitest";
import { connectionPair } from "../../test/support/memory-connection.ts";
import { type FrontOptions, retirements, startFront } from "../../test/support/retiring-front.ts";
import { ServiceMember } from "../../test/support/service-member.ts";
import { startVirtualProxy } from "../../test/support/virtual-proxy.ts";
import { ClientCall } from "../grpc/client-call.ts";
import { Http2Client, PreparedHeaders, type Retirement } from "../http2/client.ts";
import { ErrorCode } from "../http2/error-code.ts";
import { openClient } from "./api/open-client.ts";
import { methods } from "./methods.ts";
import { Client } from "./tools/client.ts";
import { LeaseKeeper } from "./tools/lease-keeper.ts";
import { Watches } from "./tools/watches.ts";

const key = Buffer.from("k");
const limit = { timeoutMs: 20_000 };

async function startMember(): Promise<ServiceMember> {
  const running = await ServiceMember.start();
  onTestFinished(() => running.run(running.member.stop()));
  return running;
}

describe.each(["a client", "the proxy"])("%s", (subject) => {
  async function start(options: FrontOptions) {
    const running = await startMember();
    const { channel, connections } = await startFront(running, options);
    const proxied = subject === "the proxy" ? await startVirtualProxy(running, channel) : undefined;
    const client = new Client(proxied?.channel ?? channel);
    const close = async (): Promise<void> => (proxied === undefined ? client.close() : proxied.proxy.stop());
    const put = () => client.call(methods.put, { key }, limit);
    const watch = (): { versions: bigint[]; watches: Watches } => {
      const versions: bigint[] = [];
      const watches = new Watches(client);
      watches.watch(
        { key, startRevision: 1n },
        { response: ({ events }) => versions.push(...events.map(({ kv }) => kv!.version)), closed: () => undefined },
      );
      return { versions, watches };
    };
    return { running, scheduler: running.scheduler, client, connections, close, put, watch };
  }

  test.each(retirements)("continues old and new calls after %s", async (retirement) => {
    const { running, scheduler, client, put, watch } = await start({ streamsMax: 4, retirement });
    const old = watch();
    for (let count = 0; count < 10; count++) await running.run(put());
    const { ID } = await running.run(client.call(methods.leaseGrant, { TTL: 3n }, limit));
    const puts = Array.from({ length: 10 }, put);
    const late = watch();
    LeaseKeeper.start(client, ID, { response: () => undefined, ended: () => undefined });
    await running.run(Promise.all(puts));
    await scheduler.runFor(10_000);
    const versions = Array.from({ length: 20 }, (_, index) => BigInt(index + 1));
    expect([old.versions, late.versions]).toEqual([versions, versions]);
    expect((await running.run(client.call(methods.leaseTimeToLive, { ID }, limit))).TTL).toBeGreaterThan(0n);
  });

  test("resends the calls that wait for the stream limit at GOAWAY", async () => {
    const { running, put } = await start({ streamsMax: 2, concurrentMax: 3 });
    const responses = await running.run(Promise.all(Array.from({ length: 20 }, put)));
    expect(new Set(responses.map(({ header }) => header?.revision)).size).toBe(20);
    expect(running.member.store.currentRevision).toBe(21);
  });

  test.each(retirements)("resends a half-closed stream after %s", async (retirement) => {
    const { running, client, put } = await start({ streamsMax: 1, retirement });
    const download = async (): Promise<number> => {
      const stream = await client.open(methods.snapshot, limit);
      await stream.send({});
      stream.halfClose();
      let bytes = 0;
      for await (const { blob } of stream) bytes += blob.length;
      return bytes;
    };
    await running.run(put());
    const sizes = await running.run(Promise.all([download(), download(), download()]));
    expect(sizes.map((size) => size % 512)).toEqual([32, 32, 32]);
  });

  test.each(retirements)("closes a connection after %s with its last stream, or at shutdown", async (retirement) => {
    const { running, scheduler, connections, close, put, watch } = await start({ streamsMax: 3, retirement });
    const retireUnderWatch = async (): Promise<Watches> => {
      const { watches } = watch();
      await scheduler.runFor(500);
      for (let count = 0; count < 7; count++) await running.run(put());
      await scheduler.runFor(500);
      expect(connections.open).toBe(2);
      return watches;
    };
    (await retireUnderWatch()).close();
    await scheduler.runFor(500);
    expect(connections.open).toBe(1);
    await retireUnderWatch();
    await close();
    await scheduler.runFor(500);
    expect(connections.open).toBe(0);
  });

  test("dials with a backoff until the deadline if every stream is refused", async () => {
    const { running, client, connections } = await start({ streamsMax: 0, retirement: "REFUSED_STREAM" });
    const put = client.call(methods.put, { key }, { timeoutMs: 1000 });
    await expect(running.run(put)).rejects.toThrow(/deadline/i);
    expect(connections.accepted).toBeGreaterThan(5);
    expect(connections.accepted).toBeLessThan(15);
  });
});

test("quorate/client delivers events to more watches than a connection takes", async () => {
  const running = await startMember();
  const { channel } = await startFront(running, { streamsMax: 3 });
  const client = await running.run(openClient(running.platform, { endpoints: [...channel.endpoints] }));
  const collect = async (): Promise<number> => {
    let count = 0;
    for await (const _ of await client.watch("k", { fromRevision: 2 })) if (++count === 10) break;
    return count;
  };
  const counts = Promise.all(Array.from({ length: 8 }, collect));
  for (let count = 0; count < 10; count++) {
    await running.run(client.put("k", "v"));
    await running.scheduler.runFor(1000);
  }
  expect(await running.run(counts)).toEqual(Array.from({ length: 8 }, () => 10));
  await running.run(client.close());
});

test.each(retirements.flatMap((retirement) => [false, true].map((isForeign) => ({ retirement, isForeign }))))(
  "quorate/client resends a write after $retirement only if that proves it unprocessed; from a proxy: $isForeign",
  async ({ retirement, isForeign }) => {
    const running = await startMember();
    const { channel } = await startFront(running, { streamsMax: 8, retirement, isForeign });
    const client = await running.run(openClient(running.platform, { endpoints: [...channel.endpoints] }));
    const puts = await running.run(Promise.allSettled(Array.from({ length: 12 }, () => client.put("k", "v"))));
    const errors = puts.flatMap((put) => (put.status === "rejected" ? [(put.reason as Error).name] : []));
    const unknown = isForeign && retirement === "REFUSED_STREAM" ? 4 : 0;
    expect(errors).toEqual(Array.from({ length: unknown }, () => "UnknownOutcomeError"));
    const reads = await running.run(Promise.all(Array.from({ length: 12 }, () => client.get("k"))));
    expect(new Set(reads.map((entry) => entry?.version))).toEqual(new Set([12 - unknown]));
    await running.run(client.close());
  },
);

test("a client that distrusts a proxy's refusal still repeats its login", async () => {
  const running = await startMember();
  const options = { streamsMax: 1, retirement: "REFUSED_STREAM", isForeign: true } as const;
  const { channel, connections } = await startFront(running, options);
  const client = new Client({ ...channel, distrustsRefusals: true });
  await running.run(client.call(methods.range, { key }, limit));
  const login = running.run(client.call(methods.authenticate, { name: "root", password: "secret" }, limit));
  await expect(login).rejects.toThrow("authentication is not enabled");
  expect(connections.accepted).toBe(2);
  await expect(running.run(client.call(methods.put, { key }, limit))).rejects.toThrow("REFUSED_STREAM");
  client.close();
});

test("a connection is retired with its last stream identifier, and closed after that stream", async () => {
  const { platform } = await startMember();
  const seen: Retirement[] = [];
  const [near] = connectionPair(platform.clock);
  const client = new Http2Client(near, { clock: platform.clock, onRetired: (retirement) => seen.push(retirement) });
  const { session } = client;
  const call = new ClientCall(session, {
    maxReceiveBytes: 0,
    holdWindow: false,
    events: { message() {}, ended() {}, drained() {} },
  });
  // Taking 2^30 identifiers would be too slow.
  Object.defineProperty(session.streams, "hasIds", { value: false });
  client.sendRequest(call, new PreparedHeaders([[":method", "POST"]]), false);
  expect(seen).toMatchObject([{ isRoutine: true }]);
  expect(session.closing).toBe(false);
  session.resetStream(call, ErrorCode.cancel);
  expect(session.closing).toBe(true);
});
