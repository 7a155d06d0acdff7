/** A plain client of an API server: requests with JSON bodies, and watches. It repeats nothing by itself. */
import { Agent, request, type RequestOptions } from "node:https";
import type { IncomingMessage } from "node:http";
import { patienceMs } from "../support/process.ts";
import { patiently } from "./patiently.ts";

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
  /** Of an error: a status with its code. */
  readonly object: KubeObject & { readonly code?: number; readonly message?: string };
}

export interface Answer {
  readonly status: number;
  readonly text: string;
}

export interface Access {
  readonly port: number;
  /** Certificate of the authority that signed the server's, as PEM. */
  readonly authority: string;
  readonly token: string;
}

/** Requests at a time; more wait for their turn. */
const maxSockets = 20;

/** The server answered, and not with what was asked for. */
export class RefusedError extends Error {
  readonly status: number;

  constructor(what: string, { status, text }: Answer) {
    super(`${what}: ${status} ${text.slice(0, 500)}`);
    this.status = status;
  }
}

export class ApiClient {
  readonly #access: Access;
  readonly #agent = new Agent({ keepAlive: true, maxSockets });

  constructor(access: Access) {
    this.#access = access;
  }

  /** @throws what the connection fails with: then nobody knows whether the server did it. */
  async call(method: string, path: string, body?: object): Promise<Answer> {
    const response = await this.#send(method, path, { body, timeout: patienceMs });
    let text = "";
    for await (const chunk of response.setEncoding("utf8")) text += chunk as string;
    return { status: response.statusCode ?? 0, text };
  }

  /** The answer's body. @throws {RefusedError} */
  async do<T = KubeObject>(method: string, path: string, body?: object): Promise<T> {
    const answer = await this.call(method, path, body);
    if (answer.status >= 300) throw new RefusedError(`${method} ${path}`, answer);
    return JSON.parse(answer.text) as T;
  }

  /** Makes an object that nobody else makes, however often a member or this server fails meanwhile. */
  async create(path: string, object: KubeObject): Promise<void> {
    await patiently(`${object.metadata.name} is made`, async () => {
      const answer = await this.call("POST", path, object);
      if (answer.status !== 409 && answer.status >= 300) throw new RefusedError(`POST ${path}`, answer);
    });
  }

  list(path: string): Promise<KubeList> {
    return this.do<KubeList>("GET", path);
  }

  /** Events after a version, until the server ends the stream. @throws what the connection fails with; {RefusedError} */
  async *watch(path: string, resourceVersion: string, signal: AbortSignal): AsyncGenerator<WatchEvent> {
    const query = `watch=1&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`;
    const response = await this.#send("GET", `${path}?${query}`, { signal, agent: false });
    if (response.statusCode !== 200) {
      throw new RefusedError(`watch ${path}`, { status: response.statusCode ?? 0, text: "" });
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
    { body, ...more }: RequestOptions & { body?: object | undefined },
  ): Promise<IncomingMessage> {
    const { port, authority, token } = this.#access;
    const text = body === undefined ? "" : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${token}`,
      "content-type": "application/json",
      // Node leaves it out of a DELETE, and what follows would be taken for the next request.
      "content-length": Buffer.byteLength(text),
    };
    return new Promise((resolve, reject) => {
      const options = { host: "127.0.0.1", port, ca: authority, agent: this.#agent, method, path, headers, ...more };
      const sent = request(options, resolve);
      sent.on("timeout", () => sent.destroy(new Error(`${method} ${path} was not answered`)));
      sent.on("error", reject);
      sent.end(text);
    });
  }
}
