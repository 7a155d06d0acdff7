/** How the request statistics show evictions and waits for memory, over gRPC and the JSON gateway. */
import { describe, expect, test } from "vitest";
import { put, ServiceMember } from "../../../test/support/service-member.ts";
import { StalledClient } from "../../../test/support/stalled-client.ts";
import { runToCompletion } from "../../base/steps.ts";
import { methods } from "../../client/methods.ts";
import type { SentListener } from "../../grpc/calls.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { GatewayExchange } from "../../http-api/gateway/exchange.ts";
import type { Holder } from "../../client-budget/holder.ts";
import { Code } from "../../wire/errors.ts";
import { registerServices } from "./register.ts";

const budgetBytes = 32 << 20;
const waitMs = 400;
/** Bytes are in base64, as the gateway takes them. */
const key = btoa("key");
const large = btoa("x".repeat(40_000));
const remote = { host: "10.0.0.2", port: 1 };
const ignore = (): void => undefined;

type Name = "range" | "rangeStream" | "put" | "deleteRange" | "txn";

async function start(transport: string, isFull = false) {
  const running = await ServiceMember.start();
  const { platform } = running;
  const { clock } = platform;
  await running.run(put(running.connect().client, "key", Buffer.alloc(600_000)));
  const onSent: SentListener = (call, code, tookMs) => requests.onSent(call, code, tookMs);
  const server: GrpcServer = new GrpcServer({
    clock,
    maxReceiveBytes: budgetBytes,
    maxHeldBytes: budgetBytes,
    onHandled: (call, code, tookMs) => requests.onHandled(call, code, tookMs),
    onSent,
  });
  const { requests, history } = registerServices(server, running.member).statistics;
  const { budget } = server;
  const sleep = (ms: number): Promise<void> => running.run(new Promise((resolve) => clock.setTimer(resolve, ms)));
  let lastHolder: Holder | undefined;
  const reserve = budget.reserve.bind(budget);
  const competitors: Holder[] = [];
  const compete = (heldBytes: number, isUnary = false): Holder => {
    const healthy = { kind: "stream" as const, queuedBytes: 0, takeProgress: () => Infinity, terminate: ignore };
    competitors.push({ remote, tls: undefined, path: "/other", isUnary, heldBytes, ...healthy });
    return competitors.at(-1)!;
  };
  if (isFull) for (let n = 0; n < 14; n++) budget.update(compete(budgetBytes / 16));
  budget.reserve = (holder, direction, bytes, granted) => {
    // Competitors take the rest of the budget just before the call's first large reservation.
    let competes = isFull && lastHolder === undefined && bytes > 32_000;
    while (competes) competes = reserve(compete(0, holder.isUnary), direction, bytes, ignore);
    if (bytes > 32_000) lastHolder = holder;
    return reserve(holder, direction, bytes, granted);
  };

  /** @returns a function that disconnects the client. */
  function send(name: Name, json: object, reads = true): () => void {
    if (transport === "gRPC") {
      const client = new StalledClient({ platform, server } as ServiceMember, reads ? 1 << 30 : 100);
      const fields = JSON.parse(JSON.stringify(json), (_, value: unknown) =>
        typeof value === "string" ? Buffer.from(value, "base64") : value,
      ) as object;
      client.open<unknown, unknown>(methods[name], fields);
      return () => client.far.destroy();
    }
    const body = Buffer.from(JSON.stringify(json));
    const close = (): void => void clock.setTimer(() => exchange.onDisconnect(), 1);
    const exchange = new GatewayExchange(
      { grpc: server, clock, onSent },
      {
        method: "POST",
        path: `/v3/kv/${name.toLowerCase()}`,
        headers: { "content-length": String(body.length) },
        remote,
        origin: { protocol: "http", tls: undefined, userAgent: undefined },
        body: { pause: ignore, resume: ignore },
      },
      { respond: close, open: ignore, write: () => reads, close, abort: close, bufferedBytes: 0 },
    );
    exchange.push(body);
    return close;
  }

  /** Checks that the statistics and the metrics have one call, and where it spent its time. */
  function expectCall(name: Name, code: number, phase: "queueMs" | "sendMs"): void {
    const totals = { requests: 1, errors: code === Code.OK ? 0 : 1 };
    expect(requests.total).toMatchObject(totals);
    expect(runToCompletion(requests.window.since(60_000)).requests).toMatchObject([{ load: totals }]);
    expect(requests.slowCalls.list()).toMatchObject([{ code }]);
    const { [phase]: longestMs, ...others } = requests.slowCalls.list()[0].phases;
    expect(longestMs).toBeGreaterThan(waitMs - 50);
    expect(Math.max(...Object.values(others))).toBeLessThan(50);
    const { handled } = server.route(methods[name].path)!.stats;
    expect([...handled.entries()].filter(([, count]) => count > 0)).toEqual([[code, 1]]);
  }

  const release = (): void => competitors.forEach((holder) => budget.remove(holder));
  const evict = (): void => budget.evict(lastHolder!, "memory");
  const write = (): Promise<unknown> => running.run(put(running.connect().client, "other", ""));
  return { budget, requests, history, sleep, release, send, evict, write, expectCall };
}

describe.each(["gRPC", "the gateway"])("over %s", (transport) => {
  test.each([
    ["an eviction", Code.Unavailable],
    ["a disconnection", Code.Canceled],
  ])("a response that is dropped by %s counts as one error", async (_cause, code) => {
    const { requests, sleep, send, evict, expectCall } = await start(transport);
    const disconnect = send("range", { key }, false);
    await sleep(waitMs);
    expect(requests.total).toMatchObject({ requests: 1, errors: 0 });
    requests.window.closeInterval();
    (code === Code.Canceled ? disconnect : evict)();
    await sleep(10);
    expectCall("range", code, "sendMs");
  });

  const waits: [string, Name, object][] = [
    ["response", "range", { key }],
    ["response", "txn", { success: [{ requestRange: { key } }] }],
    ["response", "put", { key, prevKv: true }],
    ["response", "deleteRange", { key, prevKv: true }],
    ["request", "range", { key: large }],
    ["request", "txn", { compare: [{ key: large }] }],
    ["request", "put", { key, value: large }],
  ];
  if (transport === "gRPC") waits.push(["response", "rangeStream", { key }]);

  describe.each(waits)("the wait for the memory of the %s of %s counts as queue time", (_part, name, json) => {
    test.each([Code.OK, Code.Unavailable])("if the call ends with code %i", async (code) => {
      const { budget, history, sleep, release, send, evict, write, expectCall } = await start(transport, true);
      send(name, json);
      await sleep(waitMs);
      const { waitingCount } = budget;
      expect(waitingCount).toBeGreaterThan(0);
      // Its submission to Raft must not be attributed to the waiting call.
      await write();
      history.sample();
      if (code !== Code.OK) evict();
      release();
      await sleep(1000);
      expectCall(name, code, "queueMs");
      history.sample();
      expect(history.points()).toMatchObject([
        { memoryWaiters: waitingCount, evictions: 0 },
        { memoryWaiters: 0, evictions: code === Code.OK ? 0 : 1 },
        { memoryWaiters: 0, evictions: 0 },
      ]);
    });
  });
});
