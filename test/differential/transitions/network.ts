/** Runs the relays of one cluster in a thread of their own, so that a burst of calls does not delay the members' heartbeats. */
import { parentPort, Worker } from "node:worker_threads";
import { PeerRelays } from "./peer-relay.ts";

type Command = keyof Omit<PeerRelays, "memberId" | "isPartitioned" | "throttled" | "links">;

interface Request {
  readonly command: Command;
  readonly args: unknown[];
}

export class Network {
  readonly #worker = new Worker(new URL(import.meta.url));
  readonly #waiting: ((result: unknown) => void)[] = [];

  constructor() {
    this.#worker.on("message", (result: unknown) => this.#waiting.shift()?.(result));
  }

  /** Calls a method of the worker's {@link PeerRelays}. */
  run<C extends Command>(command: C, ...args: Parameters<PeerRelays[C]>): Promise<Awaited<ReturnType<PeerRelays[C]>>> {
    this.#worker.postMessage({ command, args } satisfies Request);
    return new Promise((resolve) => this.#waiting.push(resolve as (result: unknown) => void));
  }

  async close(): Promise<void> {
    await this.#worker.terminate();
  }
}

// The worker's entry point.
if (import.meta.main) {
  const relays = new PeerRelays();
  let previous = Promise.resolve();
  parentPort?.on("message", ({ command, args }: Request) => {
    const method = relays[command].bind(relays) as (...args: unknown[]) => unknown;
    previous = previous.then(async () => parentPort?.postMessage(await method(...args)));
  });
}
