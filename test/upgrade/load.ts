/** Concurrent puts of distinct keys, and a watch on them. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../src/client/api/index.ts";
import { eventually } from "../support/eventually.ts";

export class Load {
  /** The revision of each acknowledged put, by key. */
  readonly acknowledged = new Map<string, number>();
  readonly watchedRevisions: number[] = [];
  revision = 0;
  /** The writers are fast until this many puts are acknowledged. Otherwise they leave the CPU to starting members. */
  #target = 0;
  readonly #abort = new AbortController();
  readonly #tasks: Promise<unknown>;

  constructor(client: Client) {
    this.#tasks = Promise.all([this.#watch(client), ...[0, 1, 2].map((writer) => this.#write(client, writer))]);
  }

  async waitForWrites(count: number): Promise<void> {
    this.#target = this.acknowledged.size + count;
    await eventually(`${count} more writes are acknowledged`, () => this.acknowledged.size >= this.#target);
  }

  async stop(): Promise<void> {
    const { revision } = this;
    await eventually("the watch has caught up", () => (this.watchedRevisions.at(-1) ?? 0) >= revision);
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#abort.abort();
    await this.#tasks;
  }

  async #write(client: Client, writer: number): Promise<void> {
    for (let count = 0; !this.#abort.signal.aborted; count++) {
      const key = `load/${writer}/${count}`;
      // A put that fails during a restart may or may not have been applied.
      const response = await client.put(key, key, { timeoutMs: 3_000 }).catch(() => undefined);
      if (response !== undefined) this.acknowledged.set(key, response.revision);
      this.revision = Math.max(this.revision, response?.revision ?? 0);
      await sleep(this.acknowledged.size < this.#target ? 1 : 150);
    }
  }

  async #watch(client: Client): Promise<void> {
    const { signal } = this.#abort;
    try {
      for await (const event of await client.watch({ prefix: "" }, { fromRevision: 2, signal }))
        this.watchedRevisions.push(event.modRevision);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}
