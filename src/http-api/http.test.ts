import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { eventually } from "../../test/support/eventually.ts";
import { NodeClock } from "../platform/node/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { EtcdError } from "../wire/errors.ts";
import type { AccessRules } from "./access.ts";
import { HealthCounters, healthHandlers, type HealthSource } from "./health.ts";
import { HttpServer, type Upgrade } from "./server.ts";
import type { Handler } from "./handler.ts";
import { versionHandler } from "./version.ts";

const echo: Handler = (request, response) => {
  request.on("data", (chunk) => response.write(chunk));
  request.on("end", () => response.end());
};

const silentLogger: Logger = {
  enabled: () => false,
  log: () => {},
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  fatal: () => {},
  withCaller: () => silentLogger,
};

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

interface Fake {
  hasLeader: boolean;
  isLearner: boolean;
  alarms: string[];
  readError: Error | undefined;
}

async function start({
  access,
  upgrades,
  ...state
}: Partial<Fake> & { access?: AccessRules; upgrades?: [string, Upgrade][] | undefined } = {}) {
  const fake: Fake = { hasLeader: true, isLearner: false, alarms: [], readError: undefined, ...state };
  const source: HealthSource = {
    get hasLeader() {
      return fake.hasLeader;
    },
    get isLearner() {
      return fake.isLearner;
    },
    get alarms() {
      return fake.alarms;
    },
    read: (serializable, callback) => queueMicrotask(() => callback(serializable ? undefined : fake.readError)),
  };
  const counters = new HealthCounters();
  const handlers = healthHandlers(source, counters, silentLogger);
  handlers.set(
    "/version",
    versionHandler(() => ({ server: "3.6.17", cluster: "3.6.0", storage: undefined })),
  );
  const http = new HttpServer({
    clock: new NodeClock(),
    handlers,
    access,
    prefixes: [["/v3/", echo]],
    ...(upgrades === undefined ? {} : { upgrades }),
  });
  const listener = createServer((socket) => http.handleSocket(socket));
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  closers.push(() => {
    http.destroy();
    listener.close();
  });
  const base = `http://127.0.0.1:${(listener.address() as AddressInfo).port}`;
  return { base, counters, get: (path: string, init?: RequestInit) => fetch(base + path, init) };
}

async function statusAndBody(response: Response): Promise<[number, string]> {
  return [response.status, await response.text()];
}

test("/version reports the versions, with a placeholder for an unknown one", async () => {
  const { get } = await start();
  expect(await statusAndBody(await get("/version"))).toEqual([
    200,
    '{"etcdserver":"3.6.17","etcdcluster":"3.6.0","storage":"unknown"}',
  ]);
});

test("read-only endpoints respond with 405 to methods other than GET", async () => {
  const { get } = await start();
  for (const path of ["/version", "/health", "/livez"]) {
    const response = await get(path, { method: "POST" });
    expect(response.headers.get("allow")).toBe("GET");
    expect(await statusAndBody(response)).toEqual([405, "Method Not Allowed\n"]);
  }
});

test("a percent-encoded path is decoded before routing", async () => {
  const { get } = await start();
  expect((await get("/%76ersion")).status).toBe(200);
  expect((await get("/version%3Fa")).status).toBe(404);
});

test("an unknown path gets 404 with Go's message", async () => {
  const { get } = await start();
  expect(await statusAndBody(await get("/nope"))).toEqual([404, "404 page not found\n"]);
});

test("/health is true on a healthy member", async () => {
  const { get, counters } = await start();
  expect(await statusAndBody(await get("/health"))).toEqual([200, '{"health":"true","reason":""}']);
  expect(counters.successes).toBe(1);
});

test.each([
  [{ alarms: ["NOSPACE"] }, "", "ALARM NOSPACE"],
  [{ alarms: ["NOSPACE", "CORRUPT"] }, "?exclude=NOSPACE", "ALARM CORRUPT"],
  [{ hasLeader: false }, "", "RAFT NO LEADER"],
  [{ readError: new EtcdError("stopped") }, "", "RANGE ERROR:etcdserver: server stopped"],
  [{ readError: new EtcdError("timeout") }, "", "RANGE ERROR:context deadline exceeded"],
])("/health of %j with %j fails for %s", async (state, query, reason) => {
  const { get } = await start(state);
  expect(await statusAndBody(await get(`/health${query}`))).toEqual([
    503,
    `${JSON.stringify({ health: "false", reason })}\n`,
  ]);
});

test("a serializable health check needs no leader", async () => {
  const { get } = await start({ hasLeader: false, readError: new Error("no") });
  expect((await get("/health?serializable=true")).status).toBe(200);
});

test("/readyz?verbose lists each check", async () => {
  const { get } = await start();
  expect(await statusAndBody(await get("/readyz?verbose"))).toEqual([
    200,
    "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n",
  ]);
  expect(await statusAndBody(await get("/readyz"))).toEqual([200, "ok\n"]);
});

test("/readyz reports the failed checks, unless they are excluded", async () => {
  const { get, counters } = await start({ readError: new Error("boom"), isLearner: true });
  expect(await statusAndBody(await get("/readyz"))).toEqual([
    503,
    "[+]data_corruption ok\n[+]serializable_read ok\n[-]linearizable_read failed: boom\n[-]non_learner failed: not supported for learner\n\n",
  ]);
  expect((await get("/readyz?exclude=linearizable_read&exclude=non_learner")).status).toBe(200);
  expect((await get("/readyz/non_learner")).status).toBe(503);
  expect((await get("/livez/serializable_read")).status).toBe(200);
  expect(counters.checks.get("readyz/non_learner")).toEqual({ lastPassed: false, passed: 0, failed: 2 });
});

test("a host outside the whitelist gets 421 Misdirected Request", async () => {
  const { get } = await start({ access: { cors: ["*"], hostWhitelist: ["example.com"] } });
  const response = await get("/version");
  expect(response.status).toBe(421);
  expect(await response.text()).toContain("CVE-2018-5702");
});

test("every response to an allowed origin has CORS headers", async () => {
  const { get } = await start({ access: { cors: ["http://a.example:80"], hostWhitelist: ["*"] } });
  const allowed = await get("/nope", { headers: { origin: "http://a.example:80" } });
  expect(allowed.headers.get("access-control-allow-origin")).toBe("http://a.example:80");
  const other = await get("/version", { headers: { origin: "http://b.example" } });
  expect(other.headers.get("access-control-allow-origin")).toBeNull();
  expect((await get("/any", { method: "OPTIONS" })).status).toBe(200);
});

/** Sends raw text and reads until the server closes the connection. */
function exchange(base: string, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(base);
    let reply = "";
    const socket = connect(Number(port), hostname, () => socket.write(text));
    socket.on("data", (chunk: Buffer) => (reply += chunk.toString()));
    socket.on("error", reject);
    socket.on("close", () => resolve(reply));
  });
}

const stubUpgrade: Upgrade = (_request, socket) => void socket.end("upgraded");

describe.each([
  ["h2c", "/v3/", "HTTP2-Settings: AAMAAABk\r\nUpgrade: h2c"],
  ["h2c without WebSocket routes", undefined, "HTTP2-Settings: AAMAAABk\r\nUpgrade: h2c"],
  ["a WebSocket", "/v3/", "Upgrade: websocket"],
  ["a WebSocket on another route", "/other/", "Upgrade: websocket"],
])("a POST that offers an upgrade to %s is served as HTTP/1.1", (_title, route, offer) => {
  const head = `POST /v3/echo HTTP/1.1\r\nHost: a\r\n${offer}\r\nConnection: Upgrade, HTTP2-Settings\r\n`;

  test.each([
    ["sent with the headers", "Content-Length: 5\r\n\r\nhello", ""],
    ["chunked", "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", ""],
    ["sent after 100 Continue", "Content-Length: 5\r\nExpect: 100-continue\r\n\r\n", "hello"],
  ])("with a body that is %s, and the connection stays usable", async (_body, first, second) => {
    const { base } = await start({ upgrades: route === undefined ? undefined : [[route, stubUpgrade]] });
    const socket = connect(Number(new URL(base).port), "127.0.0.1");
    let received = "";
    socket.on("data", (chunk: Buffer) => (received += chunk.toString()));
    socket.write(head + first);
    if (second !== "") {
      await eventually("100 Continue arrives", () => received.startsWith("HTTP/1.1 100 Continue\r\n"));
      socket.write(second);
    }
    await eventually("the response is complete", () => received.endsWith("\r\n0\r\n\r\n"));
    expect(received).toMatch(/HTTP\/1\.1 200 OK\r\n[^]*\r\nhello\r\n/);
    socket.write("GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    await once(socket, "close");
    expect(received).toContain('"etcdserver":"3.6.17"');
  });
});

test("a WebSocket handshake is routed by its path, if the host is allowed", async () => {
  const access = { cors: [], hostWhitelist: ["good.example"] };
  const { base } = await start({ access, upgrades: [["/v3/", stubUpgrade]] });
  const handshake = (host: string, path: string): string =>
    `GET ${path} HTTP/1.1\r\nHost: ${host}\r\nUpgrade: websocket\r\nConnection: close, Upgrade\r\n\r\n`;
  expect(await exchange(base, handshake("good.example", "/v3/watch"))).toBe("upgraded");
  expect(await exchange(base, handshake("evil.example", "/v3/watch"))).toMatch(/^HTTP\/1\.1 421 /);
  expect(await exchange(base, handshake("good.example", "/version"))).toMatch(/^HTTP\/1\.1 200 /);
});

test.each([
  ["/v3//kv/range?a=1", "/v3/kv/range?a=1"],
  ["/a/../version", "/version"],
  ["/v3", "/v3/"],
  ["//version", "/version"],
])("%s is redirected to %s", async (path, location) => {
  const { base } = await start();
  const reply = await exchange(
    base,
    `POST ${path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
  );
  expect(reply).toMatch(/^HTTP\/1\.1 307 /);
  expect(reply).toContain(`\r\nLocation: ${location}\r\n`);
});
