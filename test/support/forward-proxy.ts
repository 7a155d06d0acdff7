/** An HTTP, HTTPS or SOCKS5 proxy that forwards to mapped ports of 127.0.0.1 only. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import * as net from "node:net";
import { type Duplex, pipeline } from "node:stream";
import type { Pair } from "./certificates.ts";

/** A name of this machine that the proxy variables apply to: only `localhost` without the dot is exempt. */
export const proxiedHost = "localhost.";

export class ForwardProxy {
  /** Requested port → real port. */
  readonly routes = new Map<number, number>();
  /** `METHOD TARGET` of each request. */
  readonly requests: string[] = [];
  /** Each `user:password` received. */
  readonly credentials = new Set<string>();
  policy: (request: string) => "allow" | "deny" | "hang" = () => "allow";
  readonly #servers: net.Server[] = [];
  readonly #sockets: Duplex[] = [];

  /** @returns `host:port`. */
  listenHttp(pair?: Pair): Promise<string> {
    const server: http.Server =
      pair === undefined
        ? http.createServer()
        : https.createServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) });
    server.on("connect", (request: http.IncomingMessage, socket: Duplex) => {
      const port = this.#admit(request, new URL(`http://${request.url}`));
      if (port !== undefined) tunnel(socket, port, Buffer.from("HTTP/1.1 200 OK\r\n\r\n"));
    });
    server.on("request", (request: http.IncomingMessage, response: http.ServerResponse) =>
      this.#forward(request, response),
    );
    return this.#listen(server);
  }

  /** Requires a password. @returns `host:port`. */
  listenSocks(): Promise<string> {
    return this.#listen(net.createServer((socket) => void this.#serveSocks(socket).catch(() => socket.destroy())));
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listen(server: net.Server): Promise<string> {
    this.#servers.push(server);
    server.on("connection", (socket) => this.#sockets.push(socket.on("error", () => undefined)));
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  }

  #admit({ method, url, headers, socket }: http.IncomingMessage, target: URL): number | undefined {
    this.requests.push(`${method} ${url}`);
    const basic = headers["proxy-authorization"]?.replace("Basic ", "");
    if (basic !== undefined) this.credentials.add(Buffer.from(basic, "base64").toString());
    const verdict = this.policy(`${method} ${url}`);
    const port = verdict === "allow" ? this.routes.get(Number(target.port)) : undefined;
    if (port === undefined && verdict !== "hang") socket.end("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n");
    return port;
  }

  #forward(request: http.IncomingMessage, response: http.ServerResponse): void {
    const url = new URL(request.url ?? "");
    const port = this.#admit(request, url);
    if (port === undefined) return;
    const { method, headers } = request;
    const outgoing = http.request({
      host: "127.0.0.1",
      port,
      method,
      headers,
      path: url.pathname + url.search,
      agent: false,
    });
    outgoing.on("error", () => response.destroy());
    outgoing.on("response", (incoming) => {
      // Node.js 26 throws if the destination of a pipeline is already closed.
      if (response.destroyed) return void incoming.destroy();
      response.writeHead(incoming.statusCode ?? 502, incoming.headers).flushHeaders();
      pipeline(incoming, response, () => undefined);
    });
    request.pipe(outgoing);
  }

  async #serveSocks(socket: net.Socket): Promise<void> {
    const next = async (): Promise<Buffer> => ((await once(socket, "data")) as [Buffer])[0];
    await next();
    socket.write(Uint8Array.of(5, 2));
    const login = await next();
    this.credentials.add(`${login.toString("utf8", 2, 2 + login[1])}:${login.toString("utf8", 3 + login[1])}`);
    socket.write(Uint8Array.of(1, 0));
    const request = await next();
    const wanted = request.readUInt16BE(request.length - 2);
    this.requests.push(`SOCKS ${request.toString("utf8", 5, 5 + request[4])}:${wanted}`);
    const port = this.routes.get(wanted);
    if (port === undefined) socket.destroy();
    else tunnel(socket, port, Uint8Array.of(5, 0, 0, 1, 0, 0, 0, 0, 0, 0));
  }
}

function tunnel(client: Duplex, port: number, confirmation: Uint8Array): void {
  const server = net.connect(port, "127.0.0.1", () => client.write(confirmation));
  pipeline(client, server, client, () => undefined);
}
