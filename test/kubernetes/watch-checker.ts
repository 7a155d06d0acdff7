/**
 * Watches a collection of {@link Counter}s' objects across broken connections, and checks what it is told: each step of each
 * object once and in order, and versions that only grow. When the API server no longer has what came after the last event, it
 * lists anew, as Kubernetes' own clients do; steps in between are then not seen, but nothing may have gone back.
 */
import type { ApiClient, KubeObject, WatchEvent } from "./api-client.ts";
import { type Counter, countOf } from "./counter.ts";

const pauseMs = 50;
const gone = 410;

export class Witness {
  /** What was wrong; empty when all is well. */
  readonly faults: string[] = [];
  events = 0;
  /** Lists after the first one. */
  relists = -1;
  readonly #client: ApiClient;
  readonly #path: string;
  /** As they are now, by name. */
  readonly #objects = new Map<string, KubeObject>();
  /** Of the last thing that it was told. */
  #version = 0;
  #mustList = true;

  constructor(client: ApiClient, path: string) {
    this.#client = client;
    this.#path = path;
  }

  /** It has seen the last step of this counter. */
  hasSeen({ name, version }: Counter): boolean {
    return Number(this.#objects.get(name)?.metadata.resourceVersion) === version;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        if (this.#mustList) await this.#list();
        for await (const event of this.#client.watch(this.#path, String(this.#version), signal)) this.#take(event);
      } catch {
        // The API server or the connection is gone: it goes on from the last event.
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

  #take({ type, object }: WatchEvent): void {
    if (type === "ERROR") {
      if (object.code === gone) this.#mustList = true;
      return;
    }
    this.#advance(Number(object.metadata.resourceVersion), `${type} ${object.metadata.name}`, type === "BOOKMARK");
    if (type === "BOOKMARK") return;
    this.events++;
    this.#check(type, object);
  }

  #advance(version: number, what: string, mayRepeat: boolean): void {
    if (version < this.#version || (version === this.#version && !mayRepeat)) {
      this.faults.push(`${what}: version ${version} after ${this.#version}`);
    }
    this.#version = version;
  }

  /** After nothing comes 0, after a count the next one; what is deleted has the last count. */
  #check(type: "ADDED" | "MODIFIED" | "DELETED", object: KubeObject): void {
    const { name = "", resourceVersion } = object.metadata;
    const known = this.#objects.get(name);
    const [last, count] = [known && countOf(known), countOf(object)];
    const expected = { ADDED: last === undefined ? 0 : NaN, MODIFIED: (last ?? NaN) + 1, DELETED: last }[type];
    if (count !== expected) this.faults.push(`${type} ${name} ${count} at ${resourceVersion} after ${last}`);
    if (type === "DELETED") this.#objects.delete(name);
    else this.#objects.set(name, object);
  }
}
