/**
 * A client that owns one object: it makes it, counts it up, deletes it, and begins again. When a request fails, nobody knows
 * whether it was carried out; the counter reads the object and repeats what is missing, as controllers do. So each step happens
 * once, whatever is killed meanwhile, and {@link Witness} can check that it is seen once.
 */
import { setTimeout } from "node:timers/promises";
import { type ApiClient, type KubeObject, RefusedError } from "./api-client.ts";
import type { Kind } from "./kinds.ts";
import { patiently } from "./patiently.ts";

const countName = "quorate.test/count";

/** Updates until the object is deleted. */
const updatesOfLife = 10;

export function countOf(object: KubeObject): number {
  return Number(object.metadata.annotations?.[countName]);
}

export class Counter {
  readonly name: string;
  readonly #client: ApiClient;
  readonly #kind: Kind;
  #object: KubeObject | undefined;
  /** Steps that happened. */
  writes = 0;
  /** Longest time that a step took. */
  slowestMs = 0;

  constructor(client: ApiClient, kind: Kind, name: string) {
    this.#client = client;
    this.#kind = kind;
    this.name = name;
  }

  /** Newest version of the object; 0 while there is none. */
  get version(): number {
    return Number(this.#object?.metadata.resourceVersion ?? 0);
  }

  /** Goes on until the signal, and leaves an object. */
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
    const place = `${this.#kind.path}/${this.name}`;
    if (object === undefined) {
      this.#object = await this.#settle("POST", this.#kind.path, this.#next(0), (now) => now !== undefined);
    } else if (countOf(object) < updatesOfLife) {
      const count = countOf(object) + 1;
      const body = this.#next(count, object.metadata.resourceVersion);
      this.#object = await this.#settle("PUT", place, body, (now) => now !== undefined && countOf(now) === count);
    } else {
      // The condition keeps an attempt that is still on its way from the next object of this name.
      const body = { preconditions: { uid: object.metadata.uid } };
      this.#object = await this.#settle("DELETE", place, body, (now) => now === undefined);
    }
  }

  /** Repeats a request until the object is as it should be. */
  #settle(
    method: string,
    path: string,
    body: object,
    isDone: (now: KubeObject | undefined) => boolean,
  ): Promise<KubeObject | undefined> {
    return patiently(`${method} ${path} is done`, async () => {
      const answer = await this.#client.call(method, path, body).catch(() => undefined);
      if (answer !== undefined && answer.status < 300) {
        return method === "DELETE" ? undefined : (JSON.parse(answer.text) as KubeObject);
      }
      const now = await this.#read();
      if (isDone(now)) return now;
      throw answer === undefined ? new Error("no answer") : new RefusedError(`${method} ${path}`, answer);
    });
  }

  async #read(): Promise<KubeObject | undefined> {
    const answer = await this.#client.call("GET", `${this.#kind.path}/${this.name}`);
    if (answer.status === 404) return undefined;
    if (answer.status !== 200) throw new RefusedError(`GET ${this.name}`, answer);
    return JSON.parse(answer.text) as KubeObject;
  }

  #next(count: number, resourceVersion?: string): KubeObject {
    const version = resourceVersion === undefined ? {} : { resourceVersion };
    const metadata = { name: this.name, annotations: { [countName]: String(count) }, ...version };
    return { ...this.#kind.template, metadata };
  }
}
