/**
 * Lists a collection repeatedly. A list without a resource version is linearizable: it must be at least as new as every
 * earlier list, and as every write that was acknowledged before the request.
 */
import type { ApiClient } from "./api-client.ts";

const pauseMs = 50;

export class Reader {
  /** One message per stale list. */
  readonly violations: string[] = [];
  lists = 0;
  readonly #client: ApiClient;
  readonly #path: string;
  readonly #acknowledged: () => number;
  #version = 0;

  /** @param acknowledged - returns the newest resource version that a client knows to be written. */
  constructor(client: ApiClient, path: string, acknowledged: () => number) {
    this.#client = client;
    this.#path = path;
    this.#acknowledged = acknowledged;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const minimum = Math.max(this.#version, this.#acknowledged());
      const list = await this.#client.list(this.#path).catch(() => undefined);
      if (list !== undefined) {
        this.lists++;
        this.#version = Number(list.metadata.resourceVersion);
        if (this.#version < minimum)
          this.violations.push(`a list of version ${this.#version} after ${minimum} was known`);
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}
