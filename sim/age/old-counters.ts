/** Advances the request sequences and stream IDs that this process creates, and observes how far they get. */
import type { Counter, CounterHook } from "../../src/base/counter.ts";
import type { Age } from "./age.ts";

const hook = globalThis as CounterHook;

export class OldCounters {
  readonly #counters: Counter[] = [];

  /** @param countMax - later counters are neither advanced nor retained. @returns a function that ends it. */
  install(age: Age, countMax = Infinity): () => void {
    hook.quorateOnCounter = (counter) => {
      if (this.#counters.length >= countMax) return;
      counter.next = age[counter.name];
      this.#counters.push(counter);
    };
    return () => (hook.quorateOnCounter = undefined);
  }

  get reached(): Pick<Age, Counter["name"]> {
    const reached = { requestSequence: 0, streamId: 0 };
    for (const { name, next } of this.#counters) reached[name] = Math.max(reached[name], next);
    return reached;
  }
}
