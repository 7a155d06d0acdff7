/** A minimal client for the Kubernetes API server: JSON requests and watches. Only `create` retries. */
import { Agent, request, type RequestOptions } from "node:https";
import type { IncomingMessage } from "node:http";
import { defaultTimeoutMs } from "../support/process.ts";
import { retryUntil } from "./retry-until.ts";

export interface KubeObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata: {
    readonly name?: string;
    readonly namespace?: string;
    readonly uid?: string;
    readonly resourceVersion?: string;
    readonly annotations?: Readonly<Record<string, string>>;
    readonly labels?: Readonly<Record<string, string>>;
    readonly finalizers?: readonly string[];
    readonly deletionTimestamp?: string;
  };
  readonly spec?: Readonly<Record<string, unknown>>;
  readonly status?: Readonly<Record<string, unknown>>;
  readonly data?: Readonly<Record<string, string>>;
}

export interface KubeList {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items: readonly KubeObject[];
}

export interface WatchEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  /** For an ERROR event, a Status object with its code. */
  readonly object: KubeObject & { readonly code?: number; readonly message?: string };
}

export interface ApiResponse {
  readonly status: number;
  readonly text: string;
}

export interface Access {
  readonly port: number;
  /** The CA certificate that signed the server's certificate, as PEM. */
  readonly authority: string;
  readonly token: string;
}

/** The server responded with an error status. */
export class HttpStatusError extends Error {
  readonly status: number;

  constructor(what: string, { status, text }: ApiResponse) {
    super(`${what}: ${status} ${text.slice(0, 500)}`);
    this.status = status;
  }
}

export class ApiClient {
  readonly #access: Access;
  readonly #agent: Agent;

  /** @param maxSockets - the limit of concurrent requests; further requests are queued. */
  constructor(access: Access, maxSockets = 20) {
    this.#agent = new Agent({ keepAlive: true, maxSockets });
    this.#access = access;
  }

  /** @throws on a connection error, after which the outcome of the request is unknown. */
  async call(method: string, path: string, body?: object): Promise<ApiResponse> {
    const response = await this.#send(method, path, { body, timeout: defaultTimeoutMs });
    let text = "";
    for await (const chunk of response.setEncoding("utf8")) text += chunk as string;
    return { status: response.statusCode ?? 0, text };
  }

  /** @returns the parsed response body. @throws {HttpStatusError} */
  async do<T = KubeObject>(method: string, path: string, body?: object): Promise<T> {
    const result = await this.call(method, path, body);
    if (result.status >= 300) throw new HttpStatusError(`${method} ${path}`, result);
    return JSON.parse(result.text) as T;
  }

  /**
   * Creates an object, retrying across member and API server failures. A 409 counts as success, so the name must be
   * unique.
   */
  async create(path: string, object: KubeObject): Promise<void> {
    await retryUntil(`${object.metadata.name} is created`, async () => {
      const result = await this.call("POST", path, object);
      if (result.status !== 409 && result.status >= 300) throw new HttpStatusError(`POST ${path}`, result);
    });
  }

  list(path: string): Promise<KubeList> {
    return this.do<KubeList>("GET", path);
  }

  /**
   * Yields the events after a resource version until the server ends the stream.
   *
   * @throws {HttpStatusError} or a connection error.
   */
  async *watch(path: string, resourceVersion: string, signal: AbortSignal): AsyncGenerator<WatchEvent> {
    const query = `watch=1&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`;
    const response = await this.#send("GET", `${path}?${query}`, { signal, agent: false });
    if (response.statusCode !== 200) {
      throw new HttpStatusError(`watch ${path}`, { status: response.statusCode ?? 0, text: "" });
    }
    let rest = "";
    for await (const chunk of response.setEncoding("utf8")) {
      const lines = (rest + (chunk as string)).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) yield JSON.parse(line) as WatchEvent;
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(
    method: string,
    path: string,
    { body, ...extraOptions }: RequestOptions & { body?: object | undefined },
  ): Promise<IncomingMessage> {
    const { port, authority, token } = this.#access;
    const text = body === undefined ? "" : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${token}`,
      "content-type": "application/json",
      // Node.js omits this header from a DELETE, so the body would be parsed as the next request.
      "content-length": Buffer.byteLength(text),
    };
    return new Promise((resolve, reject) => {
      const options = {
        host: "127.0.0.1",
        port,
        ca: authority,
        agent: this.#agent,
        method,
        path,
        headers,
        ...extraOptions,
      };
      const outgoing = request(options, resolve);
      outgoing.on("timeout", () => outgoing.destroy(new Error(`${method} ${path} timed out`)));
      outgoing.on("error", reject);
      outgoing.end(text);
    });
  }
}
