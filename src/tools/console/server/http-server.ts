/** The console's HTTP server: the page's files by GET, and `POST /api/METHOD` with JSON for holders of the token. */
import { randomBytes, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { joinHostPort } from "../../../base/host-port.ts";
import type { Failure } from "../api.ts";
import { ApiError, apiErrorOf } from "./api-error.ts";
import type { Asset } from "./assets.ts";
import { certifiesHost, checkHostAndOrigin, checkToken, isLoopback, securityHeaders } from "./guards.ts";
import { Parameters } from "./parameters.ts";

/** Holds etcd's largest default request, 1.5 MiB, also when JSON escapes much of it. */
const bodyBytesMax = 8 << 20;
const connectionsMax = 256;
/** A browser opens six connections; this bounds the memory of several browsers. */
const callsMax = 32;
const requestTimeoutMs = 30_000;
const tokenBytes = 32;

/** @param signal - aborted when the browser stops waiting. */
export type Handler = (parameters: Parameters, signal: AbortSignal) => Promise<object>;

export interface ListenOptions {
  readonly host: string;
  readonly port: number;
  /** PEM. Required unless `host` is a loopback address. */
  readonly tls: { readonly cert: string; readonly key: string } | undefined;
}

export interface ConsoleServer {
  /** Includes the token. */
  readonly url: string;
  close(): void;
}

interface Site {
  readonly assets: ReadonlyMap<string, Asset>;
  readonly handlers: ReadonlyMap<string, Handler>;
}

/** @throws {Error} when the address is not available, or the certificate and key are unusable. */
export async function listen({ host, port, tls }: ListenOptions, site: Site): Promise<ConsoleServer> {
  const token = randomBytes(tokenBytes).toString("base64url");
  const certificate = tls && new X509Certificate(tls.cert);
  const name = hostOfUrl(host, certificate);
  const router = new Router(site, token, certificate);
  const server = tls === undefined ? createServer() : createTlsServer({ ...tls, minVersion: "TLSv1.2" });
  server.maxConnections = connectionsMax;
  server.headersTimeout = server.requestTimeout = requestTimeoutMs;
  server.on("request", (request: IncomingMessage, response: ServerResponse) => void router.serve(request, response));
  await once(server.listen(port, host), "listening");
  const authority = joinHostPort(name, (server.address() as AddressInfo).port);
  return {
    url: `${tls === undefined ? "http" : "https"}://${authority}/#token=${token}`,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** A host that passes the Host check: the listen address, or else the first name in the certificate. */
function hostOfUrl(host: string, certificate: X509Certificate | undefined): string {
  if (certificate === undefined || certifiesHost(certificate, host)) return host;
  const name = /(?:^|, )(?:DNS|IP Address):([\w.:-]+)(?:,|$)/.exec(certificate.subjectAltName ?? "")?.[1];
  if (name !== undefined) return name;
  if (isLoopback(host)) return host;
  throw new Error(`the certificate is not valid for ${host} and has no other host name or IP address`);
}

class Router {
  readonly #site: Site;
  readonly #token: string;
  readonly #certificate: X509Certificate | undefined;
  #calls = 0;

  constructor(site: Site, token: string, certificate: X509Certificate | undefined) {
    this.#site = site;
    this.#token = token;
    this.#certificate = certificate;
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      checkHostAndOrigin(request.headers, this.#certificate);
      const [path] = (request.url ?? "").split("?", 1);
      const asset = this.#site.assets.get(path);
      if (asset !== undefined && (request.method === "GET" || request.method === "HEAD")) send(response, 200, asset);
      else send(response, 200, json(await this.#call(path, request, response)));
    } catch (thrown) {
      const { status, kind, message } = apiErrorOf(thrown);
      // The body may be unread, and may be arbitrarily long.
      if (!request.complete) response.setHeader("connection", "close");
      send(response, status, json({ kind, message } satisfies Failure));
    }
  }

  async #call(path: string, request: IncomingMessage, response: ServerResponse): Promise<object> {
    checkToken(request.headers, this.#token);
    const handler = path.startsWith("/api/") ? this.#site.handlers.get(path.slice("/api/".length)) : undefined;
    if (handler === undefined) throw new ApiError("not-found", "There is no such path.");
    if (request.method !== "POST") {
      response.setHeader("allow", "POST");
      throw new ApiError("invalid", "The API accepts only POST.", 405);
    }
    if (!/^application\/json\s*(;|$)/i.test(request.headers["content-type"] ?? "")) {
      throw new ApiError("invalid", "The content type must be application/json.", 415);
    }
    if (this.#calls >= callsMax) throw new ApiError("failed", "The console has too many requests in flight.", 429);
    const abandoned = new AbortController();
    response.once("close", () => abandoned.abort());
    this.#calls++;
    try {
      return await handler(new Parameters(await readBody(request)), abandoned.signal);
    } finally {
      this.#calls--;
    }
  }
}

async function readBody(request: IncomingMessage): Promise<Uint8Array> {
  const tooLarge = new ApiError("too-large", `The request is larger than ${bodyBytesMax >> 20} MiB.`);
  if (Number(request.headers["content-length"]) > bodyBytesMax) throw tooLarge;
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > bodyBytesMax) throw tooLarge;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function json(value: object): Asset {
  return { contentType: "application/json", body: Buffer.from(JSON.stringify(value)) };
}

function send(response: ServerResponse, status: number, { contentType, body }: Asset): void {
  response.writeHead(status, { ...securityHeaders, "content-type": contentType, "content-length": body.length });
  response.end(body);
}
