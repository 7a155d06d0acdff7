/** Records the events of one collection on one API server, resuming after the last event whenever the watch ends. */
import { setTimeout } from "node:timers/promises";
import type { ApiClient, KubeObject } from "../../test/kubernetes/api-client.ts";
import type { Gap, Write } from "./checks.ts";

const statusGone = 410;
const pauseMs = 200;

export function writeOf({ metadata }: KubeObject): Write {
  const { name = "", resourceVersion, annotations } = metadata;
  return { name, version: Number(resourceVersion), value: annotations?.["value"] ?? "" };
}

export class Watcher {
  readonly events: Write[] = [];
  readonly gaps: Gap[] = [];
  version = 0;
  readonly #client: ApiClient;
  readonly #path: string;
  readonly #mayRelist: boolean;

  /** @param mayRelist - for a watch cache, which loses its history when the API server rebuilds it. */
  constructor(client: ApiClient, path: string, mayRelist: boolean) {
    this.#client = client;
    this.#path = path;
    this.#mayRelist = mayRelist;
  }

  async start(signal: AbortSignal): Promise<void> {
    this.version = await this.#currentVersion();
    void this.#run(signal);
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      // A watch that never resumes is reported for its missing events.
      await this.#watch(signal).catch(() => undefined);
      await setTimeout(pauseMs);
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    for await (const { type, object } of this.#client.watch(this.#path, String(this.version), signal)) {
      if (type !== "ERROR") {
        this.version = writeOf(object).version;
        if (type !== "BOOKMARK") this.events.push(writeOf(object));
      } else if (object.code === statusGone && this.#mayRelist) {
        const through = await this.#currentVersion();
        this.gaps.push({ after: this.version, through });
        this.version = through;
      }
    }
  }

  async #currentVersion(): Promise<number> {
    return Number((await this.#client.list(`${this.#path}?limit=1`)).metadata.resourceVersion);
  }
}
