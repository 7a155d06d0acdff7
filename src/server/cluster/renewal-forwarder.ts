/**
 * Forwards the lease renewals of all clients to one URL of one leader. The renewals that arrive during a batch form the next
 * batch. A leader without the batch endpoint gets concurrent single requests instead. Renewals of the same lease are merged only
 * while they are queued, because a renewal must not precede its request.
 */
import { asError } from "../../base/errors.ts";
import type { PeerClient } from "../../peer/client.ts";
import { notRenewed, renewalBatchMax } from "../../peer/renewal-batch.ts";
import type { Clock } from "../../platform/clock.ts";
import { EtcdError } from "../../wire/errors.ts";
import { hedged } from "./hedged.ts";

/**
 * Each single request in flight takes a connection. A stream may always have one, as in etcd, because the leader holds the renewal of
 * an expired lease until its revocation. All streams together may have this many more.
 */
const extraSinglesMax = 32;
/** A hung connection must not use up a lease's TTL. A batch holds the renewals of all clients, and repeating it is cheap. */
export const hedgeDelaysMs = { batch: [500, 1_500, 3_000], single: [750, 3_000] } as const;

export interface RenewalForwarderParts {
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

interface Waiter {
  readonly stream: object | undefined;
  readonly resolve: (ttlSeconds: number) => void;
  readonly reject: (error: Error) => void;
}

/** By lease ID, oldest first. */
type Queue = Map<bigint, Waiter[]>;

/** The single requests of one stream. */
interface Singles {
  readonly queue: Queue;
  inFlight: number;
}

export class RenewalForwarder {
  readonly #parts: RenewalForwarderParts;
  readonly #url: string;
  readonly #batched: Queue = new Map();
  readonly #singles = new Map<object | undefined, Singles>();
  #singlesInFlight = 0;
  #isBatching = false;
  #hasBatchEndpoint = true;

  constructor(parts: RenewalForwarderParts, url: string) {
    this.#parts = parts;
    this.#url = url;
  }

  /** @see PeerClient.renewLease */
  renew(id: bigint, stream?: object): Promise<number> {
    return new Promise((resolve, reject) => {
      if (!this.#hasBatchEndpoint) return this.#addSingle(id, { stream, resolve, reject });
      enqueue(this.#batched, id, { stream, resolve, reject });
      if (this.#isBatching) return;
      this.#isBatching = true;
      this.#parts.clock.nextIteration(() => void this.#sendBatches());
    });
  }

  async #sendBatches(): Promise<void> {
    const { client, clock, timeoutMs } = this.#parts;
    while (this.#batched.size > 0) {
      const batch = this.#take(this.#batched, renewalBatchMax);
      try {
        const ids = batch.map(([id]) => id);
        const ttls = await hedged(clock, hedgeDelaysMs.batch, () => client.renewLeases(this.#url, ids, timeoutMs));
        this.#hasBatchEndpoint = ttls !== undefined;
        for (const [at, [id, waiters]] of batch.entries()) {
          const ttl = ttls?.[at] ?? notRenewed;
          if (ttl !== notRenewed) this.#settle(waiters, ttl === 0 ? new EtcdError("leaseNotFound") : ttl);
          else for (const waiter of waiters) this.#addSingle(id, waiter);
        }
      } catch (error) {
        for (const [, waiters] of batch) this.#settle(waiters, asError(error));
        this.#failQueued(this.#batched, asError(error));
      }
    }
    this.#isBatching = false;
  }

  #addSingle(id: bigint, waiter: Waiter): void {
    const { stream } = waiter;
    const singles: Singles = this.#singles.get(stream) ?? { queue: new Map(), inFlight: 0 };
    this.#singles.set(stream, singles);
    enqueue(singles.queue, id, waiter);
    const extras = this.#singlesInFlight - this.#singles.size;
    if (singles.inFlight === 0 || extras < extraSinglesMax) void this.#sendSingles(stream, singles);
  }

  async #sendSingles(stream: object | undefined, singles: Singles): Promise<void> {
    const { client, clock, timeoutMs } = this.#parts;
    const { queue } = singles;
    this.#singlesInFlight++;
    singles.inFlight++;
    while (queue.size > 0) {
      const [[id, waiters]] = this.#take(queue, 1);
      const renew = (): Promise<number> => client.renewLease(this.#url, id, timeoutMs);
      const result = await hedged(clock, hedgeDelaysMs.single, renew).catch(asError);
      this.#settle(waiters, result);
      if (result instanceof Error && !(result instanceof EtcdError)) this.#failQueued(queue, result);
    }
    this.#singlesInFlight--;
    if (--singles.inFlight === 0) this.#singles.delete(stream);
  }

  #take(queue: Queue, countMax: number): [bigint, Waiter[]][] {
    const taken: [bigint, Waiter[]][] = [];
    for (const [id, waiters] of queue) {
      queue.delete(id);
      if (taken.push([id, waiters]) === countMax) break;
    }
    return taken;
  }

  /** When a request fails, the queued renewals return to their callers, which check their deadline and try the next URL. */
  #failQueued(queue: Queue, error: Error): void {
    for (const waiters of queue.values()) this.#settle(waiters, error);
    queue.clear();
  }

  #settle(waiters: Waiter[], result: number | Error): void {
    for (const { resolve, reject } of waiters) {
      if (typeof result === "number") resolve(result);
      else reject(result);
    }
  }
}

function enqueue(queue: Queue, id: bigint, waiter: Waiter): void {
  const queued = queue.get(id);
  if (queued === undefined) queue.set(id, [waiter]);
  else queued.push(waiter);
}
