/**
 * The clients of `quorate/client` that a test member or cluster has opened. They run on the members' platform, so they
 * follow the manual clock, and a client that a test forgets does not keep the process alive.
 */
import { openClient, openPlainClient } from "../client/api/open-client.ts";
import type { Client, ConnectOptions } from "../client/api/types.ts";
import type { Network } from "../platform/network.ts";
import { ProcessHold } from "../platform/node/index.ts";
import type { Platform } from "../platform/platform.ts";
import { interceptCalls } from "./intercept-calls.ts";

/** The options of `connect` in `quorate/client`, except `endpoints`. */
export type TestConnectOptions = Omit<ConnectOptions, "endpoints">;

/** How long one wait keeps the process alive. It exceeds the client's default deadline. */
const holdMsMax = 12_000;

/** Methods that fail with an unknown outcome, or stall, if their request is sent to a crashed member or leader. */
const writes = new Set<PropertyKey>([
  "put",
  "delete",
  "txn",
  "update",
  "compact",
  "lease",
  "grantLease",
  "revokeLease",
  "lock",
  "tryLock",
  "campaign",
  "proclaim",
]);

/** @internal */
export class PublicClients {
  readonly #platform: Platform;
  readonly #isRealTime: boolean;
  readonly #hold = new ProcessHold();
  readonly #clients: Client[] = [];
  readonly #connecting = new Set<AbortController>();
  /** Port of a member that is down → the dials that wait for its restart. */
  readonly #waitingDials = new Map<number, Set<() => void>>();
  #crashPropagation: Promise<void> | undefined;
  #isClosed = false;

  constructor(platform: Platform, isRealTime: boolean) {
    const { network } = platform;
    this.#isRealTime = isRealTime;
    this.#platform = {
      ...platform,
      network: {
        listen: (...args) => network.listen(...args),
        checkFiles: (material) => network.checkFiles(material),
        connect: (...args) => this.#dial(network, ...args),
      },
    };
  }

  /** A client that is usable immediately. After {@link close}, it is closed. */
  open(endpoints: readonly string[]): Client {
    const client = openPlainClient(this.#platform, endpoints);
    if (this.#isClosed) void client.close();
    return this.#add(client);
  }

  async connect(endpoints: readonly string[], options: TestConnectOptions): Promise<Client> {
    if (this.#isClosed) throw closedError();
    if ("endpoints" in options) throw new TypeError("Cannot set endpoints: use connect of quorate/client for that");
    const { signal } = options;
    signal?.throwIfAborted();
    const attempt = new AbortController();
    const abort = (): void => attempt.abort(signal?.reason);
    signal?.addEventListener("abort", abort);
    this.#connecting.add(attempt);
    try {
      const client = await this.#held(openClient(this.#platform, { ...options, endpoints, signal: attempt.signal }));
      if (this.#isClosed) {
        await client.close();
        throw closedError();
      }
      return this.#add(client);
    } finally {
      this.#connecting.delete(attempt);
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Suspends dials until {@link memberStarted}. Failed dials would make clients back off for seconds after the restart. */
  memberStopped(endpoint: string): void {
    const port = portOf(endpoint);
    if (this.#isRealTime && !this.#waitingDials.has(port)) this.#waitingDials.set(port, new Set());
  }

  memberStarted(endpoint: string): void {
    const port = portOf(endpoint);
    for (const resume of this.#waitingDials.get(port) ?? []) resume();
    this.#waitingDials.delete(port);
  }

  /** Delays writes until `propagation` resolves, by which time clients and peers have noticed the crash. */
  memberCrashed(propagation: Promise<void>): void {
    this.#crashPropagation = propagation;
    void propagation.then(() => {
      if (this.#crashPropagation === propagation) this.#crashPropagation = undefined;
    });
  }

  /** @returns undefined if there is no client to wait for. */
  close(): Promise<unknown> | undefined {
    this.#isClosed = true;
    for (const attempt of this.#connecting) attempt.abort(closedError());
    if (this.#clients.length === 0) return undefined;
    return this.#held(Promise.all(this.#clients.map((client) => client.close())));
  }

  #add(client: Client): Client {
    this.#clients.push(client);
    return interceptCalls(client, {
      delay: (method) => (writes.has(method) ? this.#crashPropagation : undefined),
      wait: (promise) => this.#held(promise),
    });
  }

  #held<T>(promise: Promise<T>): Promise<T> {
    return this.#isRealTime ? this.#hold.during(promise, holdMsMax) : promise;
  }

  async #dial(network: Network, ...[address, options]: Parameters<Network["connect"]>): ReturnType<Network["connect"]> {
    const waiting = "port" in address ? this.#waitingDials.get(address.port) : undefined;
    if (waiting !== undefined) await new Promise<void>((resolve) => waiting.add(resolve));
    return network.connect(address, options);
  }
}

function portOf(endpoint: string): number {
  return Number(/:(\d+)$/.exec(endpoint)?.[1]);
}

function closedError(): Error {
  return new Error("Cannot connect to an etcd that was closed: start a new one");
}
