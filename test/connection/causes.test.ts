/** `quorate` names the cause of a connection error. */
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { type AddressInfo, createServer, type Server } from "node:net";
import { afterAll, describe, test } from "vitest";
import { program } from "../support/process.ts";
import { refusingPort } from "../support/refusing-port.ts";
import { expectCause, testMemberCauses } from "./causes.ts";

describe("a member", () => testMemberCauses(() => program("etcd")));

describe.concurrent("no member", () => {
  const closers: (() => void)[] = [];
  afterAll(() => closers.forEach((close) => close()));

  async function listen(server: Server): Promise<string> {
    server.on("connection", (socket) => closers.push(() => void socket.on("error", () => undefined).destroy()));
    closers.push(() => void server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
  const silent = (): Server => createServer((socket) => socket.on("error", () => undefined));
  const closing = (): Server => createServer((socket) => socket.destroy());

  test.each([
    ["sends nothing", "http", silent, /accepted the connection but sent no response/],
    ["sends no handshake", "https", silent, /no response while connecting/],
    ["never responds to a request", "http", createHttp2Server, /no response from .*without a quorum/],
    ["closes", "http", closing, /a proxy without a backend/],
    ["closes in the handshake", "https", closing, /a proxy without a backend/],
    [
      "is a web server",
      "http",
      () => createHttpServer((_, response) => response.writeHead(404).end()),
      /an HTTP server/,
    ],
  ])("a server that %s", async (_, scheme, create, cause) => {
    await expectCause(
      ["get", "k", `--endpoints=${scheme}://${await listen(create())}`, "--insecure-skip-tls-verify"],
      cause,
    );
  });

  test("each endpoint has its own cause, and no password is printed", async () => {
    const { port, close } = await refusingPort();
    closers.push(close);
    const endpoints = `--endpoints=http://root:secret@127.0.0.1:${port},no-port,unix:///nonexistent/socket`;
    await expectCause(["get", "k", endpoints], /^(?!.*secret).*connection refused.*missing port.*no such file/);
  });

  test("a name that does not resolve", async () => {
    // The resolver rejects an empty label without a query.
    await expectCause(["get", "k", "--endpoints=etcd..invalid:2379"], /host name does not resolve/);
  });
});
