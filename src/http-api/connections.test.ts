/** How long connections are kept. The sockets are real; the server's time passes only when a test says so. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { eventually } from "../../test/support/eventually.ts";
import { ClientBudget } from "../http2/client-budget.ts";
import { VirtualClock } from "../platform/virtual/clock.ts";
import { Scheduler } from "../platform/virtual/scheduler.ts";
import type { Handler } from "./handler.ts";
import { sendText } from "./responses.ts";
import { HttpServer } from "./server.ts";

const minuteMs = 60_000;
const openHead = "GET /hello HTTP/1.1\r\nHost: x\r\n";
const wholeRequest = `${openHead}\r\n`;
const halfPosted = "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n12345";

let openResponses = 0;

const pages = new Map<string, Handler>([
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
  http = new HttpServer({ clock: new VirtualClock(scheduler), pages });
  listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
});

afterEach(() => {
  http.destroy();
  listener.close();
});

interface Caller {
  /** All that was heard, when the connection has ended. */
  readonly closed: Promise<string>;
  isCutOff(): boolean;
  leave(): void;
  /** Resolves when the server has read it. */
  say(text: string): Promise<void>;
  hear(text: string): Promise<void>;
}

/** A connection whose first words the server has read. */
async function call(firstWords: string): Promise<Caller> {
  const socket = connect({ port: (listener.address() as AddressInfo).port, host: "127.0.0.1", noDelay: true });
  const [accepted] = (await once(listener, "connection")) as [Socket];
  let heard = "";
  socket.on("data", (chunk: Buffer) => (heard += chunk.toString()));
  socket.on("error", () => undefined); // a reset is an end, too
  const caller: Caller = {
    closed: new Promise((resolve) => socket.on("close", () => resolve(heard))),
    isCutOff: () => accepted.destroyed,
    leave: () => void socket.destroy(),
    async say(text) {
      socket.write(text);
      await eventually("the server has read all", () => accepted.bytesRead === socket.bytesWritten);
    },
    async hear(text) {
      await eventually(`the server says ${text}`, () => heard.includes(text));
    },
  };
  // As a member's doors do, which look at the first bytes to tell the protocol.
  accepted.once("data", (chunk) => http.handleSocket(accepted.pause(), chunk));
  await caller.say(firstWords);
  return caller;
}

describe("a head that never ends is cut off after five minutes, however steadily it drips", () => {
  async function dripUntilCutOff(caller: Caller): Promise<string> {
    for (let minute = 0; minute < 5; minute++) {
      await scheduler.runFor(minuteMs);
      expect(caller.isCutOff()).toBe(false);
      await caller.say("X-Slow: 1\r\n");
    }
    await scheduler.runFor(3_000);
    expect(caller.isCutOff()).toBe(true);
    return caller.closed;
  }

  test("the first of a connection", async () => {
    expect(await dripUntilCutOff(await call(openHead))).toBe("");
  });

  test("a later one, counted from its own first byte", async () => {
    const caller = await call(wholeRequest);
    await caller.hear("hello");
    await scheduler.runFor(4 * minuteMs);
    await caller.say(openHead);
    expect(await dripUntilCutOff(caller)).toMatch(/^HTTP\/1\.1 200 OK.*hello$/s);
  });
});

test("an idle connection and a slow body are no slow head", async () => {
  const idle = await call(wholeRequest);
  await idle.hear("hello");
  const posting = await call(halfPosted);
  await posting.hear("12345");
  await scheduler.runFor(11 * minuteMs);
  expect([idle.isCutOff(), posting.isCutOff()]).toEqual([false, false]);
  await posting.say("67890");
  await posting.hear("67890");
});

test("close() ends idle connections at once and the others after their answer", async () => {
  const idle = await call(wholeRequest);
  await idle.hear("hello");
  const busy = await call(halfPosted);
  await busy.hear("12345");
  http.close();
  expect([idle.isCutOff(), busy.isCutOff()]).toEqual([true, false]);
  await busy.say("67890");
  expect(await busy.closed).toContain("67890");
});

test("destroy() ends a connection in the middle of its request", async () => {
  const busy = await call(halfPosted);
  await busy.hear("12345");
  http.destroy();
  expect(await busy.closed).toMatch(/12345\r\n$/);
});

test("each pipelined response is closed once when the client leaves", async () => {
  const caller = await call("GET /never HTTP/1.1\r\nHost: x\r\n\r\n".repeat(3));
  await eventually("all are served", () => openResponses === 3);
  caller.leave();
  await eventually("the connection is closed", () => caller.isCutOff() && openResponses <= 0);
  await new Promise(setImmediate);
  expect(openResponses).toBe(0);
});

test.each([
  ["an incomplete head", `${openHead}X-Large: ${"x".repeat(200_000)}`],
  ["a large head without its body", halfPosted.replace("Host", `X-Large: ${"x".repeat(200_000)}\r\nHost`)],
  ["pipelined requests", `GET /never HTTP/1.1\r\nHost: x\r\n\r\n${wholeRequest.repeat(50)}`],
])("a connection that holds the client budget with %s is evicted, and another is not", async (_, text) => {
  const budget = new ClientBudget(new VirtualClock(scheduler), 200_000);
  http.chargeTo(budget);
  const other = await call(halfPosted);
  const culprit = await call(text);
  await scheduler.runFor(3000);
  expect([culprit.isCutOff(), other.isCutOff(), budget.bytes]).toEqual([true, false, 0]);
});
