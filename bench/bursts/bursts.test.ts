import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { burstKinds, describePlan, type Plan, planOf } from "./plan.ts";
import { hasUnreadResponses } from "./proxy.ts";
import { isSuccess, type Outcome, type SeedResult, summarize, verdictOf } from "./verdict.ts";

const plans = Array.from({ length: 2_000 }, (_, seed) => planOf(seed));
const distinct = (of: (each: Plan) => unknown[]): number => new Set(plans.map((each) => of(each).join())).size;

test("the seeds combine the dimensions", () => {
  expect(distinct(({ burst, background }) => [burst.kind, background])).toBe(burstKinds.length * 7);
  expect(distinct(({ limitMiB, members, hasTls, writer }) => [limitMiB, members, hasTls, writer])).toBe(8 * 2 * 2 * 2);
  expect(distinct(({ burst, route }) => [burst.kind, route.proxy])).toBe(burstKinds.length * 5);
  expect(distinct(({ route }) => [route.proxy, route.roundTripMs > 0, route.pause !== undefined])).toBe(5 * 2 * 2);
  expect(distinct(({ limitMiB, route }) => [limitMiB, route.proxy])).toBe(8 * 5);
});

test("every plan can run", () => {
  for (const { burst, members, background, route } of plans) {
    expect(background === "restart" && route.proxy !== undefined).toBe(false);
    expect(Object.values(burst).filter((value) => typeof value === "number" && !Number.isInteger(value))).toEqual([]);
    expect(burst.valueBytes * burst.putsPerTxn).toBeLessThanOrEqual(1_000_000);
    expect(members === 1 && background.endsWith("catch-up")).toBe(false);
  }
});

test("the fixed seeds of CI keep the shapes that they were chosen for", () => {
  const steps = readFileSync(new URL("../../.ci/steps", import.meta.url), "utf8");
  const seeds = /bench bursts .*--seeds ([\d,]+)/.exec(steps)?.[1].split(",") ?? [];
  expect(seeds.map((seed) => describePlan(planOf(Number(seed))))).toEqual([
    expect.stringMatching(/256 MiB.*compaction; etcd wrote live 1 MB \(100 B\), dead 450 MB.*direct$/),
    expect.stringMatching(/256 MiB.*lists of 500 x 1 kB .* connections=786.*direct$/),
    expect.stringMatching(/256 MiB.*puts of 1 MB callers=79.*direct$/),
    expect.stringMatching(/256 MiB.*TLS.*gets of 1 MB .* connections=228.*direct$/),
    expect.stringMatching(/256 MiB.*puts of 1 MB callers=85 .* connections=1;.*through caddy$/),
    expect.stringMatching(/256 MiB.*puts of 1 MB callers=78 .* connections=1;.*through haproxy$/),
    expect.stringMatching(/256 MiB.*puts of 1 MB callers=52 .*through nginx, round trip 80 ms$/),
    expect.stringMatching(/256 MiB.*watches of 1 MB .* watchers=36.*100 % .* pause for 3000 ms$/),
  ]);
});

test("the seed that shows the bug in HAProxy keeps its plan", () => {
  expect(describePlan(planOf(78_587_120))).toBe(
    "seed 78587120: 512 MiB, 1 member, TLS; warm lists of 500 x 1 kB callers=1259 rounds=1 connections=1259; with nothing; quorate wrote live 80 MB (100 B/100 B/5 kB/300 kB), dead 0 B; through haproxy, round trip 80 ms, 100 % of the connections pause for 300 ms",
  );
});

const plan = { ...planOf(1), limitMiB: 256 };
const served: Outcome = { failures: {}, evictions: [], peakMiB: 256, cpuSeconds: 1, seconds: 1, bystanderSeconds: 0 };
const over = { ...served, peakMiB: 257 };
const failed = { ...served, failures: { "bystander's put: too many requests": 1 } };
const wrong = { ...served, failures: { "watcher: wrong response: event": 1 } };

test.each<[string, string, Partial<SeedResult>]>([
  ["both serve it", "PASS", { quorate: served, etcd: served }],
  ["there is no limit", "PASS", { quorate: over, etcd: over, plan: { ...plan, limitMiB: undefined } }],
  ["quorate alone serves it", "PASS", { quorate: served }],
  ["quorate alone fails a call", "FAIL", { quorate: failed }],
  ["quorate exceeds the limit", "FAIL", { quorate: over, etcd: served }],
  ["quorate fails a call", "FAIL", { quorate: failed, etcd: served }],
  ["quorate's response is wrong", "FAIL", { quorate: wrong, etcd: over }],
  ["upstream exceeds the limit", "UNSERVED", { quorate: failed, etcd: over }],
  ["upstream fails a call", "UNSERVED", { quorate: served, etcd: failed }],
  ["upstream's response seems wrong", "ERROR", { quorate: wrong, etcd: wrong }],
  ["upstream does not start", "ERROR", { quorate: served, error: "etcd: the server exited" }],
])("if %s, the verdict is %s", (_, verdict, outcomes) => {
  const result = { plan, ...outcomes };
  expect(verdictOf(result)).toBe(verdict);
  expect(isSuccess([result])).toBe(verdict === "PASS");
  expect(isSuccess([result, { plan, quorate: served }])).toBe(verdict === "PASS" || verdict === "UNSERVED");
});

const truncated = { "lists: rpc error: code = Internal desc = unexpected EOF": 1 };
const haproxyBug = { ...served, failures: truncated, haproxyVersion: "2.6.12" };
const brokenRenewal = {
  "neighbor's renewal: rpc error: code = Internal desc = server closed the stream without sending trailers": 1,
};
const timeouts = { "neighbor's get: took more than 15s": 1, "transactions: context canceled": 73 };
const haproxyDeadlock = { ...haproxyBug, failures: timeouts, hasUnreadResponses: true };
const proxyEviction = { ...served, failures: truncated, evictions: ["proxy: memory"] };

test.each<[string, string, number, Outcome]>([
  ["HAProxy's bug", "EXPECTED", 78_587_120, haproxyBug],
  ["its errors with a fixed HAProxy", "FAIL", 78_587_120, { ...haproxyBug, haproxyVersion: "2.6.17" }],
  ["its errors without HAProxy", "FAIL", 78_587_120, { ...haproxyBug, haproxyVersion: undefined }],
  ["its errors after an eviction", "FAIL", 78_587_120, { ...haproxyBug, evictions: ["member: memory"] }],
  ["its errors and another", "FAIL", 78_587_120, { ...haproxyBug, failures: { ...truncated, ...failed.failures } }],
  ["its errors above the limit", "FAIL", 78_587_120, { ...haproxyBug, peakMiB: 513 }],
  ["its error in a bystander's call", "EXPECTED", 129_899_778, { ...haproxyBug, failures: brokenRenewal }],
  ["that error during writes", "FAIL", 857_380_825, { ...haproxyBug, failures: brokenRenewal }],
  ["HAProxy's deadlock", "EXPECTED", 857_380_825, haproxyDeadlock],
  ["its errors while HAProxy reads", "FAIL", 857_380_825, { ...haproxyDeadlock, hasUnreadResponses: false }],
  ["its errors without a watcher", "FAIL", 129_899_778, haproxyDeadlock],
  ["its errors with another proxy", "FAIL", 857_380_825, { ...haproxyDeadlock, haproxyVersion: undefined }],
  ["an eviction beyond grpc-proxy's budget", "EXPECTED", 92, proxyEviction],
  ["one by the member too", "FAIL", 92, { ...proxyEviction, evictions: ["proxy: memory", "member: memory"] }],
  ["its errors without an eviction", "FAIL", 92, { ...proxyEviction, evictions: [] }],
])("the verdict on %s is %s", (_, verdict, seed, quorate) => {
  const result = { plan: planOf(seed), quorate, etcd: served };
  expect(verdictOf(result)).toBe(verdict);
  expect(isSuccess([result, { plan, quorate: served }])).toBe(verdict === "EXPECTED");
});

test("an eviction within grpc-proxy's budget fails", () => {
  const large = planOf(92);
  const small = { ...large, burst: { ...large.burst, callers: 150 } };
  expect(verdictOf({ plan: small, quorate: proxyEviction, etcd: served })).toBe("FAIL");
});

test("the ratios omit seeds with failed calls", () => {
  const results = [1, 4, 2].map((seed) => ({
    plan: { ...plan, seed },
    quorate: { ...served, cpuSeconds: seed },
    etcd: served,
  }));
  expect(summarize([...results, { plan, quorate: failed, etcd: served }])).toContain(
    "CPU, quorate / etcd: median 2.00, worst 4.00 (seed 4) of 3",
  );
});

test("a baseline has its own ratios, and its failed calls do not change the verdict", () => {
  const results = [failed, { ...served, cpuSeconds: 2 }].map((baseline) => ({ plan, quorate: served, baseline }));
  expect(results.map(verdictOf)).toEqual(["PASS", "PASS"]);
  expect(summarize(results)).toContain("CPU, quorate / baseline: median 0.50, worst 0.50 (seed 1) of 1");
});

test.skipIf(process.platform !== "linux")("a response counts as unread only until its client reads it", async () => {
  const server = createServer((socket) => socket.write("response")).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const client = connect(port, "127.0.0.1").pause();
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  await expect.poll(() => hasUnreadResponses([port])).toBe(true);
  expect(hasUnreadResponses([client.localPort!])).toBe(false);
  await once(client.resume(), "data");
  expect(hasUnreadResponses([port])).toBe(false);
});
