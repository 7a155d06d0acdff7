/** Connection timeouts and shutdown, with real sockets and a virtual clock. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { eventually } from "../../test/support/eventually.ts";
import { ClientBudget } from "../client-budget/client-budget.ts";
import { VirtualClock } from "../platform/virtual/clock.ts";
import { Scheduler } from "../platform/virtual/scheduler.ts";
import type { Handler } from "./handler.ts";
import { sendText } from "./responses.ts";
import { HttpServer } from "./server.ts";

const minuteMs = 60_000;
const incompleteHeaders = "GET /hello HTTP/1.1\r\nHost: x\r\n";
const completeRequest = `${incompleteHeaders}\r\n`;
const incompletePost = "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n12345";

let openResponses = 0;

const handlers = new Map<string, Handler>([
  [
    "/never",
    (_request, response) => {
      openResponses++;
      response.on("close", () => openResponses--);
    },
  ],
  ["/hello", (_request, response) => sendText(response, "hello")],
  [
    "/echo",
    (request, response) => {
      request.on("data", (chunk) => response.write(chunk));
      request.on("end", () => response.end());
    },
  ],
]);

let scheduler: Scheduler;
let http: HttpServer;
let listener: Server;

beforeEach(async () => {
  scheduler = new Scheduler();
  http = new HttpServer({ clock: new VirtualClock(scheduler), handlers });
  listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
});

afterEach(() => {
  http.destroy();
  listener.close();
});

interface TestConnection {
  /** Resolves with everything received, when the connection closes. */
  readonly closed: Promise<string>;
  isDestroyed(): boolean;
  disconnect(): void;
  /** Resolves when the server has read the text. */
  send(text: string): Promise<void>;
  waitFor(text: string): Promise<void>;
}

/** Opens a connection, sends `firstBytes` and waits until the server has read them. */
async function openConnection(firstBytes: string): Promise<TestConnection> {
  const socket = connect({ port: (listener.address() as AddressInfo).port, host: "127.0.0.1", noDelay: true });
  const [accepted] = (await once(listener, "connection")) as [Socket];
  let received = "";
  socket.on("data", (chunk: Buffer) => (received += chunk.toString()));
  socket.on("error", () => undefined); // a reset counts as a close
  const connection: TestConnection = {
    closed: new Promise((resolve) => socket.on("close", () => resolve(received))),
    isDestroyed: () => accepted.destroyed,
    disconnect: () => void socket.destroy(),
    async send(text) {
      socket.write(text);
      await eventually("the server has read all", () => accepted.bytesRead === socket.bytesWritten);
    },
    async waitFor(text) {
      await eventually(`the server sends ${text}`, () => received.includes(text));
    },
  };
  // Like a member's listeners, which read the first bytes to detect the protocol.
  accepted.once("data", (chunk: Buffer) => http.handleSocket(accepted.pause(), chunk));
  await connection.send(firstBytes);
  return connection;
}

describe("a connection whose headers keep trickling in is closed after five minutes", () => {
  async function trickleUntilClosed(connection: TestConnection): Promise<string> {
    for (let minute = 0; minute < 5; minute++) {
      await scheduler.runFor(minuteMs);
      expect(connection.isDestroyed()).toBe(false);
      await connection.send("X-Slow: 1\r\n");
    }
    await scheduler.runFor(3_000);
    expect(connection.isDestroyed()).toBe(true);
    return connection.closed;
  }

  test("on the first request", async () => {
    expect(await trickleUntilClosed(await openConnection(incompleteHeaders))).toBe("");
  });

  test("on a later request, counted from that request's first byte", async () => {
    const connection = await openConnection(completeRequest);
    await connection.waitFor("hello");
    await scheduler.runFor(4 * minuteMs);
    await connection.send(incompleteHeaders);
    expect(await trickleUntilClosed(connection)).toMatch(/^HTTP\/1\.1 200 OK.*hello$/s);
  });
});

test("the header timeout does not apply to an idle connection or a slow body", async () => {
  const idle = await openConnection(completeRequest);
  await idle.waitFor("hello");
  const posting = await openConnection(incompletePost);
  await posting.waitFor("12345");
  await scheduler.runFor(11 * minuteMs);
  expect([idle.isDestroyed(), posting.isDestroyed()]).toEqual([false, false]);
  await posting.send("67890");
  await posting.waitFor("67890");
});

test("close() ends idle connections immediately and busy ones after their response", async () => {
  const idle = await openConnection(completeRequest);
  await idle.waitFor("hello");
  const busy = await openConnection(incompletePost);
  await busy.waitFor("12345");
  http.close();
  expect([idle.isDestroyed(), busy.isDestroyed()]).toEqual([true, false]);
  await busy.send("67890");
  expect(await busy.closed).toContain("67890");
});

test("destroy() ends a connection in the middle of its request", async () => {
  const busy = await openConnection(incompletePost);
  await busy.waitFor("12345");
  http.destroy();
  expect(await busy.closed).toMatch(/12345\r\n$/);
});

test("each pipelined response is closed once when the client disconnects", async () => {
  const connection = await openConnection("GET /never HTTP/1.1\r\nHost: x\r\n\r\n".repeat(3));
  await eventually("all are served", () => openResponses === 3);
  connection.disconnect();
  await eventually("the connection is closed", () => connection.isDestroyed() && openResponses <= 0);
  await new Promise(setImmediate);
  expect(openResponses).toBe(0);
});

test.each([
  ["incomplete headers", `${incompleteHeaders}X-Large: ${"x".repeat(200_000)}`],
  ["large headers and an incomplete body", incompletePost.replace("Host", `X-Large: ${"x".repeat(200_000)}\r\nHost`)],
  ["pipelined requests", `GET /never HTTP/1.1\r\nHost: x\r\n\r\n${completeRequest.repeat(50)}`],
])(
  "a connection that exhausts the client budget with %s is evicted, and another connection is not",
  async (_, text) => {
    const budget = new ClientBudget(new VirtualClock(scheduler), 200_000);
    http.chargeTo(budget);
    const other = await openConnection(incompletePost);
    const culprit = await openConnection(text);
    await scheduler.runFor(3000);
    expect([culprit.isDestroyed(), other.isDestroyed(), budget.bytes]).toEqual([true, false, 0]);
  },
);
