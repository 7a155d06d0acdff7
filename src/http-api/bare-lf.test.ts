import { createServer, connect, type AddressInfo } from "node:net";
import { afterEach, expect, test } from "vitest";
import { NodeClock } from "../platform/node/clock.ts";
import type { Handler } from "./handler.ts";
import { sendText } from "./responses.ts";
import { HttpServer } from "./server.ts";

const closers: (() => void)[] = [];
afterEach(() => closers.splice(0).forEach((close) => close()));

/** Starts a server that echoes each request. As in a member, it receives each socket together with its first bytes. */
async function start(): Promise<number> {
  const echo: Handler = (request, response, url) => {
    let body = "";
    request.on("data", (chunk: Buffer) => (body += chunk.toString()));
    request.on("end", () =>
      sendText(response, `${request.method} ${url.pathname} ${String(request.headers["x-a"])} ${body}`),
    );
  };
  const http = new HttpServer({ clock: new NodeClock(), handlers: new Map(), prefixes: [["/", echo]] });
  const listener = createServer((socket) =>
    socket.once("data", (chunk: Buffer) => {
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

/** Sends each chunk in its own packet. @returns the status and the body. */
async function send(port: number, chunks: readonly string[]): Promise<[string, string]> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  let received = "";
  socket.on("data", (chunk: Buffer) => (received += chunk.toString()));
  const closed = new Promise<void>((resolve) => socket.on("close", () => resolve()));
  for (const part of chunks) {
    await new Promise<void>((resolve) => socket.write(part, () => resolve()));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await closed;
  const [head, body] = received.split("\r\n\r\n");
  return [head.split(" ")[1], body];
}

test.each([
  ["bare LFs", "GET /a HTTP/1.0\nX-A: 1\n\n", "GET /a 1 "],
  ["no headers", "GET /a HTTP/1.0\n\n", "GET /a undefined "],
  ["a bare LF only on the last line, as echo writes it", "GET /a HTTP/1.0\r\nX-A: 1\r\n\n", "GET /a 1 "],
  [
    "bare LFs in its body, which are preserved",
    "POST /a HTTP/1.0\nX-A: 1\nContent-Length: 5\n\na\nb\r\n",
    "POST /a 1 a\nb\r\n",
  ],
  ["CRLF everywhere", "POST /a HTTP/1.0\r\nX-A: 1\r\nContent-Length: 3\r\n\r\na\nb", "POST /a 1 a\nb"],
  ["long headers", `GET /a HTTP/1.0\nX-B: ${"b".repeat(20_000)}\nX-A: 1\n\n`, "GET /a 1 "],
])("a request with %s gets a response, whether sent whole, by line or by byte", async (_, text, expected) => {
  const port = await start();
  expect(await send(port, [text])).toEqual(["200", expected]);
  if (text.length > 1000) return;
  expect(await send(port, text.split(/(?<=\n)/))).toEqual(["200", expected]);
  expect(await send(port, Array.from(text))).toEqual(["200", expected]);
});

test("an HTTP/1.1 request without a Host header is rejected with Go's message", async () => {
  const port = await start();
  expect(await send(port, ["GET /a HTTP/1.1\n\n"])).toEqual(["400", "400 Bad Request: missing required Host header"]);
});
