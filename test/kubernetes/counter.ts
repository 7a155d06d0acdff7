/**
 * A client that owns one object: it creates it, increments its count, deletes it and starts over. After a failed
 * request the outcome is unknown, so the counter reads the object and retries if necessary, as controllers do. Each
 * step therefore takes effect exactly once, whatever is killed, and {@link WatchChecker} can check that it is seen
 * exactly once.
 */
import { setTimeout } from "node:timers/promises";
import { type ApiClient, type KubeObject, HttpStatusError } from "./api-client.ts";
import type { Kind } from "./kinds.ts";
import { retryUntil } from "./retry-until.ts";

const countAnnotation = "quorate.test/count";

const updatesBeforeDelete = 10;

export function countOf(object: KubeObject): number {
  return Number(object.metadata.annotations?.[countAnnotation]);
}

export class Counter {
  readonly name: string;
  readonly #client: ApiClient;
  readonly #kind: Kind;
  #object: KubeObject | undefined;
  /** The number of completed steps. */
  writes = 0;
  /** The duration of the slowest step. */
  slowestMs = 0;

  constructor(client: ApiClient, kind: Kind, name: string) {
    this.#client = client;
    this.#kind = kind;
    this.name = name;
  }

  /** The object's latest resource version; 0 while it does not exist. */
  get version(): number {
    return Number(this.#object?.metadata.resourceVersion ?? 0);
  }

  /** Runs until the signal is aborted and the object exists. */
  async run(signal: AbortSignal, pauseMs = 0): Promise<void> {
    while (!signal.aborted || this.#object === undefined) {
      const start = performance.now();
      await this.#step();
      this.writes++;
      this.slowestMs = Math.max(this.slowestMs, performance.now() - start);
      if (pauseMs > 0) await setTimeout(pauseMs);
    }
  }

  async #step(): Promise<void> {
    const object = this.#object;
    const objectPath = `${this.#kind.path}/${this.name}`;
    if (object === undefined) {
      this.#object = await this.#retryUntilApplied(
        "POST",
        this.#kind.path,
        this.#next(0),
        (current) => current !== undefined,
      );
    } else if (countOf(object) < updatesBeforeDelete) {
      const count = countOf(object) + 1;
      const body = this.#next(count, object.metadata.resourceVersion);
      this.#object = await this.#retryUntilApplied(
        "PUT",
        objectPath,
        body,
        (current) => current !== undefined && countOf(current) === count,
      );
    } else {
      // The precondition keeps a delayed attempt from deleting the next object with this name.
      const body = { preconditions: { uid: object.metadata.uid } };
      this.#object = await this.#retryUntilApplied("DELETE", objectPath, body, (current) => current === undefined);
    }
  }

  /** Retries a request until `isDone` holds for the stored object. */
  #retryUntilApplied(
    method: string,
    path: string,
    body: object,
    isDone: (current: KubeObject | undefined) => boolean,
  ): Promise<KubeObject | undefined> {
    return retryUntil(`${method} ${path} is done`, async () => {
      const response = await this.#client.call(method, path, body).catch(() => undefined);
      if (response !== undefined && response.status < 300) {
        return method === "DELETE" ? undefined : (JSON.parse(response.text) as KubeObject);
      }
      const current = await this.#read();
      if (isDone(current)) return current;
      throw response === undefined ? new Error("no response") : new HttpStatusError(`${method} ${path}`, response);
    });
  }

  async #read(): Promise<KubeObject | undefined> {
    const response = await this.#client.call("GET", `${this.#kind.path}/${this.name}`);
    if (response.status === 404) return undefined;
    if (response.status !== 200) throw new HttpStatusError(`GET ${this.name}`, response);
    return JSON.parse(response.text) as KubeObject;
  }

  #next(count: number, resourceVersion?: string): KubeObject {
    const version = resourceVersion === undefined ? {} : { resourceVersion };
    const metadata = { name: this.name, annotations: { [countAnnotation]: String(count) }, ...version };
    return { ...this.#kind.template, metadata };
  }
}
