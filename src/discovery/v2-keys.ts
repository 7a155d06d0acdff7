/**
 * The keys API of etcd 2, as far as discovery needs it, over HTTP/1.1:
 *
 *     GET /<key>?quorum=false&recursive=false&sorted=false      {"action":"get","node":{"key":..,"nodes":[..]}}
 *     PUT /<key>?prevExist=false     value=<text>               201, or 412 {"errorCode":105,...}
 *     GET /<key>?recursive=true&wait=true&waitIndex=<n>         responds with the first change from n on
 *
 * The index of the whole store is in `X-Etcd-Index`. Source: etcd server/internal/clientv2/{client,keys}.go.
 */
import { posix } from "node:path";
import { messageOf } from "../base/errors.ts";
import { Url } from "../base/url.ts";
import { asObject, asString } from "../membership/json.ts";
import { HttpDialer } from "../http1/client.ts";
import { fetchWhole, type HttpResponse } from "../http1/fetch.ts";
import { NetworkError } from "../platform/network.ts";
import type { Platform } from "../platform/platform.ts";

const REQUEST_TIMEOUT_MS = 5_000;
const DIAL_TIMEOUT_MS = 30_000;
const BODY_BYTES_MAX = 16 << 20;
const REDIRECTS_MAX = 10;

export interface Node {
  readonly key: string;
  readonly value: string;
  /** The children of a directory. */
  readonly nodes: readonly Node[];
  readonly createdIndex: number;
  readonly modifiedIndex: number;
}

export interface KeysResponse {
  readonly action: string;
  readonly node: Node;
  /** The store's index at the time of the response; 0 if it is not reported. */
  readonly index: number;
}

/** An error response of the service: `100: Key not found (/k) [7]`. */
export class KeysError extends Error {
  override readonly name = "KeysError";
  readonly errorCode: number;

  constructor(errorCode: number, text: string) {
    super(text);
    this.errorCode = errorCode;
  }
}

/** The service is unreachable or has no leader. The request can be retried. */
export class UnavailableError extends Error {
  override readonly name = "UnavailableError";
}

/** The server is not a v2 keys service. */
export class NotKeysServiceError extends Error {
  override readonly name = "NotKeysServiceError";
}

export class V2Keys {
  readonly #dialer: HttpDialer;
  readonly #base: Url;
  readonly #proxy: Url | undefined;

  /**
   * @param base - scheme, host and port of the service. Its query is added to every request.
   * @param proxy - HTTP proxy, used only for http URLs.
   */
  constructor(platform: Platform, base: Url, proxy: Url | undefined) {
    this.#base = base;
    this.#proxy = proxy;
    const { network, log } = platform;
    this.#dialer = new HttpDialer({
      platform,
      dialTimeoutMs: DIAL_TIMEOUT_MS,
      dial: (url, address, timeoutMs) => {
        const tls = { serverName: url.hostname, verifiesServer: true, alpn: ["http/1.1"], log };
        return network.connect(address, url.scheme === "https" ? { timeoutMs, tls } : { timeoutMs });
      },
    });
  }

  close(): void {
    this.#dialer.close();
  }

  /**
   * All methods reject with the errors above. All except {@link wait} time out after 5 seconds with `context deadline
   * exceeded`.
   */
  get(key: string): Promise<KeysResponse> {
    return this.#request(
      "GET",
      this.#url(key, { quorum: "false", recursive: "false", sorted: "false" }),
      REQUEST_TIMEOUT_MS,
    );
  }

  /** @throws {KeysError} with code 105 if the key exists. */
  create(key: string, value: string): Promise<KeysResponse> {
    return this.#request("PUT", this.#url(key, { prevExist: "false" }), REQUEST_TIMEOUT_MS, value);
  }

  /**
   * Waits for the first change of a key or its descendants with an index of at least `from`, or for the next change if
   * `from` is 0.
   */
  async wait(key: string, from: number, isRecursive: boolean): Promise<KeysResponse> {
    const url = this.#url(key, { recursive: `${isRecursive}`, wait: "true", waitIndex: `${from}` });
    for (;;) {
      const response = await this.#fetch("GET", url, undefined);
      // A service that ends a wait without a change sends an empty response.
      if (response.body.length > 0) return this.#read(response);
    }
  }

  async #request(method: "GET" | "PUT", url: Url, timeoutMs: number, value?: string): Promise<KeysResponse> {
    return this.#read(await this.#fetch(method, url, timeoutMs, value));
  }

  #url(key: string, parameters: Record<string, string>): Url {
    const query = new URLSearchParams(this.#base.search);
    for (const [name, value] of Object.entries(parameters)) query.set(name, value);
    query.sort();
    return this.#base.withPath(key, `?${query.toString()}`);
  }

  async #fetch(
    method: "GET" | "PUT",
    first: Url,
    timeoutMs: number | undefined,
    value?: string,
  ): Promise<HttpResponse> {
    let url = first;
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      const response = await this.#send(method, url, timeoutMs, value);
      const { status, fields, statusLine } = response.head;
      if (status >= 500) throw new UnavailableError(`client: etcd member ${this.#base.origin} returns ${statusLine}`);
      if (status < 300 || status >= 400) return response;
      const location = fields.get("location");
      if (location === undefined) throw new UnavailableError("location header not set");
      url = resolveRedirect(url, location);
    }
    throw new UnavailableError("client: too many redirects");
  }

  async #send(method: "GET" | "PUT", url: Url, timeoutMs: number | undefined, value?: string): Promise<HttpResponse> {
    const fields: [string, string][] = [];
    if (value !== undefined) fields.push(["Content-Type", "application/x-www-form-urlencoded"]);
    const proxy = url.scheme === "http" ? this.#proxy : undefined;
    if (proxy?.user !== undefined) {
      const user = `${proxy.user.name}:${proxy.user.password ?? ""}`;
      fields.push(["Proxy-Authorization", `Basic ${Buffer.from(user).toString("base64")}`]);
    }
    const path = `${url.escapedPath || "/"}${url.search}`;
    const body = value === undefined ? undefined : Buffer.from(new URLSearchParams({ value }).toString());
    const request = {
      method,
      base: proxy ?? url,
      path: proxy === undefined ? path : `${url.origin}${path}`,
      host: url.authority,
      fields,
      body,
    };
    try {
      return await fetchWhole(this.#dialer, request, { timeoutMs, bodyBytesMax: BODY_BYTES_MAX });
    } catch (error) {
      const isTimeout = error instanceof NetworkError && error.message === "context deadline exceeded";
      if (isTimeout) throw error;
      throw new UnavailableError(messageOf(error), { cause: error });
    }
  }

  #read({ head, body }: HttpResponse): KeysResponse {
    const text = Buffer.from(body).toString("utf8");
    if (head.status !== 200 && head.status !== 201) throw readError(text);
    if (text === "") throw new NotKeysServiceError("client: response body is empty");
    const index = Number(head.fields.get("x-etcd-index") ?? 0);
    return parseBody(text, ({ action, node }) => ({ action: asString(action), node: readNode(asObject(node)), index }));
  }
}

/** @param location - an absolute or relative URL. @throws {UnavailableError} */
function resolveRedirect(from: Url, location: string): Url {
  try {
    const to = Url.parse(location);
    if (to.scheme !== "") return to;
    if (to.host !== "") return Url.parse(`${from.scheme}:${location}`);
    return from.withPath(posix.resolve(posix.dirname(from.escapedPath), to.escapedPath), to.search);
  } catch (cause) {
    throw new UnavailableError(`location header not valid URL: ${location}`, { cause });
  }
}

type Fields = Readonly<Record<string, unknown>>;

function parseBody<T>(text: string, read: (fields: Fields) => T): T {
  try {
    return read(asObject(JSON.parse(text)));
  } catch (cause) {
    const message = "client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint";
    throw new NotKeysServiceError(message, { cause });
  }
}

function readError(text: string): KeysError {
  return parseBody(text, ({ errorCode, message, cause, index }) => {
    const code = Number(errorCode ?? 0);
    return new KeysError(code, `${code}: ${asString(message)} (${asString(cause)}) [${Number(index ?? 0)}]`);
  });
}

function readNode(fields: Fields): Node {
  const { key, value, nodes, createdIndex, modifiedIndex } = fields;
  return {
    key: asString(key),
    value: asString(value),
    nodes: Array.isArray(nodes) ? nodes.map((node) => readNode(asObject(node))) : [],
    createdIndex: Number(createdIndex ?? 0),
    modifiedIndex: Number(modifiedIndex ?? 0),
  };
}
