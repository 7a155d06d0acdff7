/** Counters in memory that take weeks to reach 2^31. The simulator and the soak advance them, to test an old process. */

export interface Counter {
  readonly name: "requestSequence" | "streamId";
  next: number;
}

/** On `globalThis`, so that a preloaded module can reach the counters of a bundled program. */
export interface CounterHook {
  quorateOnCounter?: ((counter: Counter) => void) | undefined;
}

export function createCounter(name: Counter["name"], first: number): Counter {
  const counter = { name, next: first };
  (globalThis as CounterHook).quorateOnCounter?.(counter);
  return counter;
}
