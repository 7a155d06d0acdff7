/** Repeats the requests of a store after transient errors, with exponential backoff and jitter. */
import { backoffMs } from "../../base/backoff.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import {
  type ListOptions,
  MissingObjectError,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
  StoreError,
} from "./object-store.ts";

export interface RetryOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Called before each pause. */
  readonly onRetry?: ((retry: RetryNotice) => void) | undefined;
  /** How long an operation may fail without progress. Default: five minutes. */
  readonly limitMs?: number | undefined;
}

export interface RetryNotice {
  readonly error: StoreError;
  /** Time until the operation gives up, unless it makes progress. */
  readonly remainingMs: number;
}

const defaultLimitMs = 300_000;
/** The limit until the store's first response, so that a mistyped endpoint is reported soon. */
const firstResponseMsMax = 10_000;
const pauseMs = { first: 200, max: 10_000 };
/**
 * A download yields nothing before it has this much. The only objects that are overwritten are smaller JSON documents,
 * which are therefore never joined from two versions.
 */
const heldBytesMax = 64 << 10;

/** Closing the result closes `store` and rejects the operations that wait for a retry. */
export function retryingStore(store: ObjectStore, options: RetryOptions): ObjectStore {
  return new RetryingStore(store, options);
}

/** The retries of an operation are exhausted. */
class GaveUpError extends StoreError {}

/** The failures of one operation since its last progress. */
interface Failures {
  count: number;
  sinceMs: number;
}

class RetryingStore implements ObjectStore {
  readonly url: string;
  readonly #store: ObjectStore;
  readonly #options: RetryOptions;
  /** Each ends one pause early. */
  readonly #wakers = new Set<() => void>();
  #hasResponse = false;
  #isClosed = false;

  constructor(store: ObjectStore, options: RetryOptions) {
    this.url = store.url;
    this.#store = store;
    this.#options = options;
  }

  put(key: string, body: ObjectBody, signal?: AbortSignal): Promise<void> {
    return this.#retry(() => this.#store.put(key, body, signal, (request) => this.#retry(request, signal)), signal);
  }

  async *get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    const failures = this.#noFailures();
    for (let position = 0; ;) {
      const held: Uint8Array[] = [];
      let received = position;
      try {
        for await (const chunk of this.#getFrom(key, position, signal)) {
          this.#hasResponse = true;
          held.push(chunk);
          received += chunk.length;
          if (received < heldBytesMax) continue;
          failures.count = 0;
          position = received;
          yield* held.splice(0);
        }
        return yield* held;
      } catch (error) {
        await this.#backOff(error, failures, signal);
      }
    }
  }

  async *list(folder: string, { after, namePrefix, signal }: ListOptions = {}): AsyncIterable<ObjectInfo> {
    const failures = this.#noFailures();
    for (let last = after; ;) {
      try {
        for await (const object of this.#store.list(folder, { after: last, namePrefix, signal })) {
          this.#hasResponse = true;
          failures.count = 0;
          last = object.key;
          yield object;
        }
        this.#hasResponse = true;
        return;
      } catch (error) {
        await this.#backOff(error, failures, signal);
      }
    }
  }

  children(folder: string, signal?: AbortSignal): Promise<string[]> {
    return this.#retry(() => this.#store.children(folder, signal), signal);
  }

  remove(key: string, signal?: AbortSignal): Promise<void> {
    return this.#retry(() => this.#store.remove(key, signal), signal);
  }

  removeAll(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    return this.#retry(() => this.#store.removeAll(keys, signal), signal);
  }

  close(): void {
    this.#isClosed = true;
    for (const wake of this.#wakers) wake();
    this.#store.close();
  }

  async *#getFrom(key: string, position: number, signal: AbortSignal | undefined): AsyncIterable<Uint8Array> {
    if (position > 0 && this.#store.getFrom !== undefined) return yield* this.#store.getFrom(key, position, signal);
    let unwanted = position;
    for await (const chunk of this.#store.get(key, signal)) {
      if (unwanted < chunk.length) yield chunk.subarray(unwanted);
      unwanted = Math.max(0, unwanted - chunk.length);
    }
  }

  async #retry<Result>(request: () => Promise<Result>, signal: AbortSignal | undefined): Promise<Result> {
    const failures = this.#noFailures();
    for (;;) {
      try {
        const result = await request();
        this.#hasResponse = true;
        return result;
      } catch (error) {
        await this.#backOff(error, failures, signal);
      }
    }
  }

  #noFailures(): Failures {
    return { count: 0, sinceMs: this.#options.clock.monotonic() };
  }

  /** @throws when the operation must not be repeated. */
  async #backOff(error: unknown, failures: Failures, signal: AbortSignal | undefined): Promise<void> {
    if (error instanceof MissingObjectError || (error instanceof StoreError && error.hasResponse))
      this.#hasResponse = true;
    if (!(error instanceof StoreError) || !error.isTransient || error instanceof GaveUpError) throw error;
    const isCanceled = (): boolean => this.#isClosed || signal?.aborted === true;
    if (isCanceled()) throw error;
    const { clock, random, onRetry, limitMs = defaultLimitMs } = this.#options;
    // Until the first response, the wait for the first failure counts too.
    if (failures.count++ === 0 && this.#hasResponse) failures.sinceMs = clock.monotonic();
    const failingMs = clock.monotonic() - failures.sinceMs;
    const remainingMs = (this.#hasResponse ? limitMs : Math.min(limitMs, firstResponseMsMax)) - failingMs;
    if (remainingMs <= 0) {
      const advice = this.#hasResponse
        ? `The store has been unavailable for ${Math.round(failingMs / 1_000)} s; repeat the command later`
        : "The store is unavailable, or its endpoint is wrong; check it and repeat the command";
      throw new GaveUpError(`${error.message.replace(/\.$/, "")}. ${advice}`, true, this.#hasResponse);
    }
    onRetry?.({ error, remainingMs });
    const ceilingMs = backoffMs(pauseMs, failures.count - 1);
    await this.#pause(Math.ceil(Math.min(remainingMs, (ceilingMs * (1 + random.float())) / 2)), signal);
    if (isCanceled()) throw error;
  }

  #pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#wakers.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = this.#options.clock.setTimer(wake, delayMs);
      this.#wakers.add(wake);
      signal?.addEventListener("abort", wake);
    });
  }
}
