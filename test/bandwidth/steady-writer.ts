/** A client that puts new keys until it is stopped, and records how long it waits. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { messageOf } from "../../src/base/errors.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { put } from "../support/client.ts";

export interface Load {
  readonly valueBytes: number;
  /** The client has one put in flight. After a delay, it sends without a pause until it has reached this mean rate again. */
  readonly putsPerSecond: number;
}

/** Less than a member's request timeout of 7 s. */
const waitMsMax = 5_000;
const pauseAfterErrorMs = 100;

export class SteadyWriter {
  acknowledgedBytes = 0;
  longestWaitMs = 0;
  readonly #errors = new Set<string>();
  readonly #done: Promise<void>;
  #isStopped = false;

  /** Takes ownership of `client`. */
  constructor(client: Client, prefix: string, load: Load) {
    this.#done = this.#run(client, prefix, load).finally(() => client.close());
  }

  /** Waits for the put in flight. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#done;
  }

  /** Call after {@link stop}. */
  expectBoundedWaits(name: string): void {
    expect.soft([...this.#errors], `the errors of ${name}`).toEqual([]);
    expect.soft(this.longestWaitMs, `the longest wait of ${name} in ms`).toBeLessThan(waitMsMax);
    expect.soft(this.acknowledgedBytes, `the bytes that ${name} wrote`).toBeGreaterThan(0);
  }

  async #run(client: Client, prefix: string, { valueBytes, putsPerSecond }: Load): Promise<void> {
    const startedMs = performance.now();
    for (let number = 1; !this.#isStopped; number++) {
      const sentMs = performance.now();
      let dueMs = startedMs + (1000 * number) / putsPerSecond;
      try {
        await put(client, `${prefix}${number}`, Buffer.alloc(valueBytes, `${number},`));
        this.acknowledgedBytes += valueBytes;
      } catch (error) {
        this.#errors.add(messageOf(error));
        dueMs = performance.now() + pauseAfterErrorMs;
      }
      this.longestWaitMs = Math.max(this.longestWaitMs, Math.round(performance.now() - sentMs));
      const pauseMs = dueMs - performance.now();
      if (pauseMs > 0) await sleep(pauseMs);
    }
  }
}
