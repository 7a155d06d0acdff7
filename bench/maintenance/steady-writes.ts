/** Updates objects at a constant rate, whether or not earlier requests have finished. The members take turns. */
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { Objects } from "../size/objects.ts";

export interface WriteFigures {
  requests: number;
  /** Counts by message. */
  readonly failures: Map<string, number>;
  slowestMs: number;
}

const timeoutMs = 10_000;
const tickMs = 2;

export class SteadyWrites {
  readonly #objects: Objects;
  readonly #perSecond: number;
  #next = 0;

  constructor(objects: Objects, perSecond: number) {
    this.#objects = objects;
    this.#perSecond = perSecond;
  }

  /** Writes until `work` ends, and waits for the responses. @param targets - called for each request. */
  async during(targets: () => readonly Client[], work: Promise<unknown>): Promise<WriteFigures> {
    const figures: WriteFigures = { requests: 0, failures: new Map(), slowestMs: 0 };
    const pending = new Set<Promise<unknown>>();
    const state = { isDone: false };
    const ended = work.finally(() => (state.isDone = true));
    ended.catch(() => undefined);
    for (const started = performance.now(); !state.isDone; await sleep(tickMs)) {
      while (figures.requests < ((performance.now() - started) * this.#perSecond) / 1000) {
        const clients = targets();
        const put: Promise<unknown> = this.#put(clients[figures.requests++ % clients.length], figures).then(() =>
          pending.delete(put),
        );
        pending.add(put);
      }
    }
    await Promise.all(pending);
    await ended;
    return figures;
  }

  async #put(client: Client, figures: WriteFigures): Promise<void> {
    const index = this.#objects.updatedAt(this.#next++);
    const started = performance.now();
    try {
      await client.call(
        methods.put,
        { key: this.#objects.key(index), value: this.#objects.value(index) },
        { timeoutMs },
      );
    } catch (error) {
      figures.failures.set(messageOf(error), (figures.failures.get(messageOf(error)) ?? 0) + 1);
    }
    figures.slowestMs = Math.max(figures.slowestMs, performance.now() - started);
  }
}
