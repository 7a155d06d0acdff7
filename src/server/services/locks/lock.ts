/** `v3lockpb.Lock`: a lock is held by the first waiter in its queue. */
import { emptyBytes } from "../../../base/bytes.ts";
import type { UnaryCall } from "../../../grpc/calls.ts";
import type { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import { EtcdError } from "../../../wire/errors.ts";
import { LockRequest, LockResponse, UnlockRequest, UnlockResponse } from "../../../wire/gen/v3lockpb/v3lock.ts";
import type { AbandonedKeys } from "./abandoned-keys.ts";
import { LocalClient } from "./local-client.ts";
import { recipeHandler } from "./concurrency-handler.ts";
import type { ServiceContext } from "../service-context.ts";
import type { MethodRegistry } from "../token-gate.ts";
import { acquire, queuePrefix } from "./wait-queue.ts";

/** TTL of the lease that is granted for a lock request without one. It is never renewed. */
const sessionTtlSeconds = 60;

export class LockService {
  readonly #context: ServiceContext;
  readonly #hub: WatchHub;
  readonly #keys: AbandonedKeys;

  constructor(context: ServiceContext, hub: WatchHub, keys: AbandonedKeys) {
    this.#context = context;
    this.#hub = hub;
    this.#keys = keys;
  }

  register(server: MethodRegistry): void {
    server.unary(
      "/v3lockpb.Lock/Lock",
      recipeHandler(this.#context, LockRequest, LockResponse, (request, call) => this.#lock(request, call)),
    );
    server.unary(
      "/v3lockpb.Lock/Unlock",
      recipeHandler(this.#context, UnlockRequest, UnlockResponse, (request, call) => this.#unlock(request, call)),
    );
  }

  async #lock({ name, lease }: LockRequest, call: UnaryCall): Promise<LockResponse> {
    const client = new LocalClient(this.#context, this.#hub, call);
    const prefix = queuePrefix(name);
    const session = lease === 0n ? await client.grant(sessionTtlSeconds) : lease;
    const acquisition = { call, client, prefix, lease: session, value: emptyBytes, isRechecked: true };
    const { waiter, revision } = await acquire(this.#keys, acquisition);
    if (revision === undefined) throw new EtcdError("mutexSessionExpired");
    return { header: this.#context.coldHeader(revision), key: waiter.key };
  }

  async #unlock({ key }: UnlockRequest, call: UnaryCall): Promise<UnlockResponse> {
    if (key.length === 0) throw new EtcdError("emptyKey");
    const client = new LocalClient(this.#context, this.#hub, call);
    const { revision } = await client.delete(key);
    return { header: this.#context.coldHeader(revision) };
  }
}
