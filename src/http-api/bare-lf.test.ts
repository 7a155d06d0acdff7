import { createServer, connect, type AddressInfo } from "node:net";
import { afterEach, expect, test } from "vitest";
import { NodeClock } from "../platform/node/clock.ts";
import type { Handler } from "./handler.ts";
import { sendText } from "./responses.ts";
import { HttpServer } from "./server.ts";

const closers: (() => void)[] = [];
afterEach(() => closers.splice(0).forEach((close) => close()));

/** A server that answers with what it was asked, and hands its sockets over as a member does: with their first bytes. */
async function start(): Promise<number> {
  const echo: Handler = (request, response, url) => {
    let body = "";
    request.on("data", (chunk: Buffer) => (body += chunk.toString()));
    request.on("end", () =>
      sendText(response, `${request.method} ${url.pathname} ${String(request.headers["x-a"])} ${body}`),
    );
  };
  const http = new HttpServer({ clock: new NodeClock(), pages: new Map(), prefixes: [["/", echo]] });
  const listener = createServer((socket) =>
    socket.once("data", (chunk) => {
      socket.pause();
      http.handleSocket(socket, chunk);
    }),
  );
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  closers.push(() => {
    http.destroy();
    listener.close();
  });
  return (listener.address() as AddressInfo).port;
}

/** Says the pieces one after the other, each in a packet of its own. @returns status and body. */
async function say(port: number, pieces: readonly string[]): Promise<[string, string]> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  let heard = "";
  socket.on("data", (chunk) => (heard += chunk.toString()));
  const closed = new Promise<void>((resolve) => socket.on("close", () => resolve()));
  for (const piece of pieces) {
    await new Promise<void>((resolve) => socket.write(piece, () => resolve()));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await closed;
  const [head, body] = heard.split("\r\n\r\n");
  return [head.split(" ")[1], body];
}

test.each([
  ["LF alone", "GET /a HTTP/1.0\nX-A: 1\n\n", "GET /a 1 "],
  ["no fields", "GET /a HTTP/1.0\n\n", "GET /a undefined "],
  ["LF at the last line only, as echo leaves it", "GET /a HTTP/1.0\r\nX-A: 1\r\n\n", "GET /a 1 "],
  ["a body, which stays as it is", "POST /a HTTP/1.0\nX-A: 1\nContent-Length: 5\n\na\nb\r\n", "POST /a 1 a\nb\r\n"],
  ["CRLF everywhere", "POST /a HTTP/1.0\r\nX-A: 1\r\nContent-Length: 3\r\n\r\na\nb", "POST /a 1 a\nb"],
  ["a long head", `GET /a HTTP/1.0\nX-B: ${"b".repeat(20_000)}\nX-A: 1\n\n`, "GET /a 1 "],
])("a request whose lines have %s gets a response, whether sent whole, by line or by byte", async (_, text, answer) => {
  const port = await start();
  expect(await say(port, [text])).toEqual(["200", answer]);
  if (text.length > 1000) return;
  expect(await say(port, text.split(/(?<=\n)/))).toEqual(["200", answer]);
  expect(await say(port, Array.from(text))).toEqual(["200", answer]);
});

test("a request of HTTP/1.1 without a host is refused, and says why", async () => {
  const port = await start();
  expect(await say(port, ["GET /a HTTP/1.1\n\n"])).toEqual(["400", "400 Bad Request: missing required Host header"]);
});
