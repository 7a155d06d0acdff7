/**
 * The measured clients. At a fixed rate, however many requests are in flight, they create an object on one API server,
 * read it on the other, and update it there. No request is retried: the first failure ends the object's sequence.
 */
import { messageOf } from "../../src/base/errors.ts";
import { type Access, ApiClient, HttpStatusError, type KubeObject } from "../../test/kubernetes/api-client.ts";
import { type Kind, leases } from "../../test/kubernetes/kinds.ts";
import { eventually } from "../../test/support/eventually.ts";
import { checkEvents, checkWrites, type Write } from "./checks.ts";
import { Watcher, writeOf } from "./watcher.ts";

const requestsPerObject = 3;
const [statusNotFound, statusConflict] = [404, 409];
const secrets: Kind = {
  path: "/api/v1/namespaces/default/secrets",
  template: { apiVersion: "v1", kind: "Secret", data: { text: btoa("x".repeat(1000)) } },
};

interface Collection extends Kind {
  readonly acknowledged: Write[];
  readonly watchers: readonly Watcher[];
}

export interface CompletedRequest {
  readonly isWrite: boolean;
  readonly hasFailed: boolean;
  readonly startMs: number;
  readonly endMs: number;
}

export class Load {
  /** In the order of completion. */
  readonly requests: CompletedRequest[] = [];
  readonly #clients: ApiClient[];
  readonly #collections: Collection[];
  readonly #log: (text: string) => void;
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #violations: string[] = [];
  readonly #watching = new AbortController();
  #timer: NodeJS.Timeout | undefined;

  constructor(servers: readonly Access[], log: (text: string) => void) {
    this.#log = log;
    this.#clients = servers.map((access) => new ApiClient(access, Infinity));
    // Leases have no watch cache, so their watches are served by the members.
    this.#collections = [leases, secrets].map((kind) => ({
      ...kind,
      acknowledged: [],
      watchers: this.#clients.map((client) => new Watcher(client, kind.path, kind !== leases)),
    }));
  }

  get watchers(): Watcher[] {
    return this.#collections.flatMap(({ watchers }) => watchers);
  }

  async start(requestsPerSecond: number): Promise<void> {
    for (const watcher of this.watchers) await watcher.start(this.#watching.signal);
    let count = 0;
    const startSequence = (): void => {
      const sequence = this.#runSequence(count++).finally(() => this.#inFlight.delete(sequence));
      this.#inFlight.add(sequence);
    };
    this.#timer = setInterval(startSequence, (1000 * requestsPerObject) / requestsPerSecond);
  }

  /** Waits for the requests that are in flight now. */
  async drain(): Promise<void> {
    await Promise.all(this.#inFlight);
  }

  /** Stops the load. @returns the violations. */
  async finish(readStored: (path: string) => Promise<Write[]>): Promise<string[]> {
    clearInterval(this.#timer);
    await this.drain();
    for (const { path, acknowledged, watchers } of this.#collections) {
      if (acknowledged.length === 0) this.#violations.push(`no write to ${path} was acknowledged`);
      const stored = await readStored(path);
      this.#violations.push(...checkWrites(acknowledged, stored));
      // A failed write may have taken effect, and then needs its event too.
      const check = () =>
        watchers.flatMap(({ events, gaps }) => checkEvents([...acknowledged, ...stored], events, gaps));
      await eventually("the watchers catch up", () => check().length === 0, { pauseMs: 500 }).catch(() =>
        this.#violations.push(...check()),
      );
    }
    this.#watching.abort();
    return this.#violations;
  }

  async #runSequence(number: number): Promise<void> {
    const { path, template, acknowledged } = this.#collections[number % 2];
    const [first, second] = number % 4 < 2 ? this.#clients : this.#clients.toReversed();
    const name = `object-${number}`;
    const metadata = { name, annotations: { value: "created" } };
    const created = await this.#send(first, "POST", path, { ...template, metadata });
    if (created === undefined) return;
    acknowledged.push(writeOf(created));
    const read = await this.#send(second, "GET", `${path}/${name}`);
    if (read === undefined) return;
    this.#violations.push(...checkWrites([writeOf(created)], [writeOf(read)]));
    const update = { ...created, metadata: { ...created.metadata, annotations: { value: "updated" } } };
    const updated = await this.#send(second, "PUT", `${path}/${name}`, update);
    if (updated !== undefined) acknowledged.push(writeOf(updated));
  }

  async #send(client: ApiClient, method: string, path: string, body?: KubeObject): Promise<KubeObject | undefined> {
    const startMs = performance.now();
    const object = await client.do(method, path, body).catch((error: unknown) => {
      this.#log(`request failed after ${Math.round(performance.now() - startMs)} ms: ${messageOf(error).trim()}`);
      // Each object has one writer, so these mean a stale read, or a write that was lost or applied twice.
      if (error instanceof HttpStatusError && [statusNotFound, statusConflict].includes(error.status)) {
        this.#violations.push(error.message);
      }
      return undefined;
    });
    this.requests.push({
      isWrite: method !== "GET",
      hasFailed: object === undefined,
      startMs,
      endMs: performance.now(),
    });
    return object;
  }
}
