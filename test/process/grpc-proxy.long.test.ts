/** `etcd grpc-proxy` in front of a member: client behavior, caching and coalescing, and invalid configurations. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { WatchCreateRequest, type WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { freePorts, defaultTimeoutMs, program, runSync, type ServerProcess } from "../support/process.ts";
import { describeProxyScenarios, key, member, WatchRecorder, startProxy, useMember } from "./grpc-proxy-scenarios.ts";
import { grpcProxyErrors, withoutLog } from "./proxy-command-lines.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };

useMember();
describeProxyScenarios(program("etcd"), program("etcdctl"));

async function fetchText(server: ServerProcess, path: string): Promise<string> {
  return (await fetch(server.endpoint + path)).text();
}

/** The value of a metric of the proxy or the member. */
async function metric(server: ServerProcess, name: string, path = "/proxy/metrics"): Promise<number> {
  const text = await fetchText(server, path);
  return Number(new RegExp(`^${name}(?:\\{[^}]*\\})? (.*)$`, "m").exec(text)?.[1]);
}

test("serializable reads are cached until a write through the proxy invalidates them", async () => {
  const proxy = await startProxy();
  await withClient(proxy.endpoint, async (client) => {
    const read = async (): Promise<string> => {
      const { kvs } = await client.call(methods.range, { key: key("k"), serializable: true }, callOptions);
      return Buffer.from(kvs[0].value).toString();
    };
    await put(client, "k", "1");
    expect(await read()).toBe("1");
    expect([await read(), await read()]).toEqual(["1", "1"]);
    expect(await metric(proxy, "etcd_grpc_proxy_cache_hits_total")).toBe(2);
    await put(client, "k", "2");
    expect(await read()).toBe("2");
    await client.call(methods.deleteRange, { key: key("a"), rangeEnd: key("z") }, callOptions);
    expect((await client.call(methods.range, { key: key("k"), serializable: true }, callOptions)).kvs).toEqual([]);
    await client.call(
      methods.txn,
      {
        success: [
          {
            requestPut: {
              key: key("k"),
              value: key("3"),
              lease: 0n,
              prevKv: false,
              ignoreLease: false,
              ignoreValue: false,
            },
          },
        ],
      },
      callOptions,
    );
    expect(await read()).toBe("3");
    // A write that bypasses the proxy becomes visible when the cache entry expires.
    await withClient(member.endpoint, (other) => put(other, "k", "4"));
    await eventually("the cache entry expires", async () => expect(await read()).toBe("4"));
    expect(await get(client, "k")).toBe("4");
  });
});

test("a hundred watches of one range are coalesced, and each receives every event once", async () => {
  const proxy = await startProxy();
  const all: WatchRecorder[] = [];
  for (let index = 0; index < 20; index++) {
    all.push(await WatchRecorder.start(proxy.endpoint, { key: key("k"), rangeEnd: key("l") }, 5));
  }
  const historical = await WatchRecorder.start(proxy.endpoint, {
    key: key("k"),
    rangeEnd: key("l"),
    startRevision: 1n,
  });
  await withClient(member.endpoint, async (client) => {
    for (let index = 0; index < 50; index++) await put(client, `k${index}`, String(index));
    const expected = Array.from({ length: 50 }, (_, index) => `k${index}=${index}`);
    await eventually("every watch has received every event", async () => {
      for (const { events } of all) expect(events).toHaveLength(250);
    });
    for (const { events } of all) {
      for (const id of [0, 1, 2, 3, 4]) {
        expect(events.filter((text) => text.startsWith(`${id}:`))).toEqual(expected.map((text) => `${id}:${text}`));
      }
    }
    await eventually("the watch from revision 1 has too", async () =>
      expect(historical.events).toEqual(expected.map((text) => `0:${text}`)),
    );
  });
  expect(await metric(proxy, "etcd_grpc_proxy_watchers_coalescing_total")).toBeGreaterThan(80);
  expect(await metric(proxy, "etcd_grpc_proxy_events_coalescing_total")).toBeGreaterThan(50 * 80);
  expect(await metric(member, "etcd_debugging_mvcc_watcher_total", "/metrics")).toBeLessThan(21);
  for (const watcher of [...all, historical]) watcher.cancel();
  await eventually("no watch is left", async () => {
    expect(await metric(member, "etcd_debugging_mvcc_watcher_total", "/metrics")).toBe(0);
  });
});

test("watches: filters, previous values, progress requests, cancellation, compacted revisions and invalid ranges", async () => {
  const proxy = await startProxy();
  await withClient(proxy.endpoint, async (client) => {
    await put(client, "k", "1");
    const stream = await client.open(methods.watch);
    const responses = stream[Symbol.asyncIterator]();
    const next = async (): Promise<WatchResponse> => (await responses.next()).value as WatchResponse;
    const create = (request: Partial<WatchCreateRequest>) =>
      stream.send({ createRequest: WatchCreateRequest.create({ key: key("k"), ...request }) });
    await create({ prevKv: true });
    expect(await next()).toMatchObject({ watchId: 0n, created: true });
    await create({ filters: [0] });
    expect(await next()).toMatchObject({ watchId: 1n, created: true });
    await create({ watchId: 7n });
    expect(await next()).toMatchObject({ watchId: 7n, created: true });
    await create({ watchId: 7n });
    expect(await next()).toMatchObject({ watchId: -1n, canceled: true });
    await create({ rangeEnd: key("a") });
    expect(await next()).toMatchObject({ watchId: -1n, created: true, canceled: true });
    const revision = BigInt(await put(client, "k", "2"));
    const [one, two] = [await next(), await next()].sort((a, b) => Number(a.watchId - b.watchId));
    expect(one).toMatchObject({
      watchId: 0n,
      events: [{ kv: { value: Uint8Array.of(0x32) }, prevKv: { value: Uint8Array.of(0x31) } }],
    });
    expect(two).toMatchObject({ watchId: 7n, events: [{ prevKv: undefined }] });
    await stream.send({ progressRequest: {} });
    const progress = await next();
    expect(progress).toMatchObject({ watchId: -1n, events: [], canceled: false });
    expect(progress.header?.revision).toBeGreaterThanOrEqual(revision);
    await stream.send({ cancelRequest: { watchId: 0n } });
    expect(await next()).toMatchObject({ watchId: 0n, canceled: true });
    await client.call(methods.deleteRange, { key: key("k") }, callOptions);
    const deletions = [await next(), await next()].sort((a, b) => Number(a.watchId - b.watchId));
    expect(deletions).toMatchObject([
      { watchId: 1n, events: [{ type: 1 }] },
      { watchId: 7n, events: [{ type: 1 }] },
    ]);
    await client.call(methods.compact, { revision }, callOptions);
    await create({ startRevision: 1n });
    expect(await next()).toMatchObject({ created: true });
    expect(await next()).toMatchObject({ canceled: true, compactRevision: revision });
    stream.cancel();
  });
});

test("concurrent keep-alives for one lease each get one response", async () => {
  const proxy = await startProxy();
  await withClient(proxy.endpoint, async (client) => {
    const { ID } = await client.call(methods.leaseGrant, { TTL: 60n }, callOptions);
    const renewals = Array.from({ length: 20 }, async () => {
      const stream = await client.open(methods.leaseKeepAlive);
      await stream.send({ ID });
      stream.halfClose();
      const responses: bigint[] = [];
      for await (const { TTL } of stream) responses.push(TTL);
      return responses;
    });
    expect(await Promise.all(renewals)).toEqual(renewals.map(() => [60n]));
    const stream = await client.open(methods.leaseKeepAlive);
    await stream.send({ ID: 12_345n });
    expect((await stream[Symbol.asyncIterator]().next()).value).toMatchObject({ ID: 12_345n, TTL: 0n });
    stream.cancel();
  });
});

test("HTTP endpoints: the member's metrics and health, and the proxy's own", async () => {
  const [metricsPort] = await freePorts(1);
  const proxy = await startProxy([`--metrics-addr=http://127.0.0.1:${metricsPort}`]);
  expect(await fetchText(proxy, "/metrics")).toContain("etcd_server_has_leader 1");
  expect(await fetchText(proxy, "/health")).toBe('{"health":"true","reason":""}');
  expect(await fetchText(proxy, "/proxy/health")).toBe('{"health":"true","reason":""}');
  expect(await fetchText(proxy, "/proxy/metrics")).toContain("# TYPE etcd_grpc_proxy_events_coalescing_total counter");
  expect(await fetchText(proxy, "/")).toBe("404 page not found\n");
  const separate = await fetch(`http://127.0.0.1:${metricsPort}/proxy/metrics`);
  expect(await separate.text()).toContain("etcd_grpc_proxy_cache_keys_total");
  await member.kill();
  const unhealthy = await fetch(`${proxy.endpoint}/health`);
  expect(unhealthy.status).toBe(503);
  expect(await unhealthy.text()).toMatch(/^\{"health":"false","reason":"GET ERROR:/);
  expect((await fetch(`${proxy.endpoint}/metrics`)).status).toBe(500);
});

test("proxies with the same resolver prefix list each other, and deregister when they stop", async () => {
  const shared = ["--resolver-prefix=___grpc_proxy", "--resolver-ttl=5"];
  const [one, two] = await Promise.all([startProxy(shared), startProxy(shared)]);
  const listed = async (proxy: ServerProcess): Promise<string[]> =>
    withClient(proxy.endpoint, async (client) => {
      const { members } = await client.call(methods.memberList, { linearizable: true }, callOptions);
      return members.flatMap(({ clientURLs }) => clientURLs).sort();
    });
  const both = [one, two].map(({ port }) => `127.0.0.1:${port}`).sort();
  await eventually("each proxy lists both", async () => {
    expect(await listed(one)).toEqual(both);
    expect(await listed(two)).toEqual(both);
  });
  const stored = await withClient(member.endpoint, (client) => get(client, `___grpc_proxy/127.0.0.1:${one.port}`));
  expect(JSON.parse(stored ?? "")).toMatchObject({ Op: 0, Addr: `127.0.0.1:${one.port}` });
  expect(await two.stop()).toBe(0);
  await eventually("one proxy remains", async () => expect(await listed(one)).toEqual([`127.0.0.1:${one.port}`]));
});

test.each(grpcProxyErrors)("etcd grpc-proxy start %s exits with etcd's message", (line, stderr) => {
  const args = ["grpc-proxy", "start", ...line.split(" ")];
  const result = runSync(program("etcd"), args);
  expect(withoutLog(result.stderr)).toBe(stderr);
});

test("--experimental-leasing-prefix is rejected as unsupported", () => {
  const { code, stderr } = runSync(program("etcd"), ["grpc-proxy", "start", "--experimental-leasing-prefix=l/"]);
  expect(code).toBe(1);
  expect(stderr).toContain("--experimental-leasing-prefix cannot be used");
});
