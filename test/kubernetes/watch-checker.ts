/**
 * Watches the objects of {@link Counter}s across broken connections, and checks that each step of each object arrives
 * exactly once and in order, with increasing resource versions. After 410 Gone it relists, as Kubernetes' clients do;
 * the steps in between are then missed, but the version must not decrease.
 */
import type { ApiClient, KubeObject, WatchEvent } from "./api-client.ts";
import { type Counter, countOf } from "./counter.ts";

const pauseMs = 50;
const statusGone = 410;

export class WatchChecker {
  /** One message per failed check. */
  readonly violations: string[] = [];
  events = 0;
  /** The number of lists after the initial one. */
  relists = -1;
  readonly #client: ApiClient;
  readonly #path: string;
  /** The current objects, by name. */
  readonly #objects = new Map<string, KubeObject>();
  /** The resource version of the last event or list. */
  #version = 0;
  #mustList = true;

  constructor(client: ApiClient, path: string) {
    this.#client = client;
    this.#path = path;
  }

  /** Whether the counter's latest write has been observed. */
  hasSeen({ name, version }: Counter): boolean {
    return Number(this.#objects.get(name)?.metadata.resourceVersion) === version;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        if (this.#mustList) await this.#list();
        for await (const event of this.#client.watch(this.#path, String(this.#version), signal))
          this.#handleEvent(event);
      } catch {
        // The API server or the connection failed. Resume after the last event.
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }

  async #list(): Promise<void> {
    const { metadata, items } = await this.#client.list(this.#path);
    this.#advance(Number(metadata.resourceVersion), "list", true);
    this.#objects.clear();
    for (const item of items) this.#objects.set(item.metadata.name ?? "", item);
    this.#mustList = false;
    this.relists++;
  }

  #handleEvent({ type, object }: WatchEvent): void {
    if (type === "ERROR") {
      if (object.code === statusGone) this.#mustList = true;
      return;
    }
    this.#advance(Number(object.metadata.resourceVersion), `${type} ${object.metadata.name}`, type === "BOOKMARK");
    if (type === "BOOKMARK") return;
    this.events++;
    this.#check(type, object);
  }

  #advance(version: number, what: string, mayRepeat: boolean): void {
    if (version < this.#version || (version === this.#version && !mayRepeat)) {
      this.violations.push(`${what}: version ${version} after ${this.#version}`);
    }
    this.#version = version;
  }

  /** An added object has count 0, a modification increments the count, and a deletion carries the last count. */
  #check(type: "ADDED" | "MODIFIED" | "DELETED", object: KubeObject): void {
    const { name = "", resourceVersion } = object.metadata;
    const known = this.#objects.get(name);
    const [last, count] = [known && countOf(known), countOf(object)];
    const expected = { ADDED: last === undefined ? 0 : NaN, MODIFIED: (last ?? NaN) + 1, DELETED: last }[type];
    if (count !== expected) this.violations.push(`${type} ${name} ${count} at ${resourceVersion} after ${last}`);
    if (type === "DELETED") this.#objects.delete(name);
    else this.#objects.set(name, object);
  }
}
