/**
 * Counts the ordinary requests of a tool that also reports the load, such as the console's reads of keys. Neither upstream's
 * metrics nor a quorate member's heat map name the client, so only the client can subtract its share of them.
 */
import type { Endpoint } from "../../client/endpoint.ts";
import { methods } from "../../client/methods.ts";
import { type CallOptions, type ClientStream, GrpcClient } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import { KeyPrefixes } from "../../server/statistics/key-prefixes.ts";
import { Load } from "../../server/statistics/load-table.ts";
import { Code } from "../../wire/errors.ts";
import { RangeRequest, TxnRequest, WatchRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { weightOf } from "./heat-map.ts";
import type { PrefixHeatMap } from "./types.ts";

const minuteMs = 60_000;
const minutesMax = 61;

export interface MethodCount {
  readonly requests: number;
  readonly errors: number;
}

export interface Traffic {
  /** By the method's short name. */
  readonly methods: ReadonlyMap<string, MethodCount>;
  /** As seen by the member. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

/** A change of the counts, as plain data. */
export interface OwnRequest {
  readonly endpoint: string;
  readonly path: string;
  /** In Latin-1. Empty: no key. */
  readonly prefix: string;
  readonly change: Partial<Load>;
}

type Count = (change: Partial<Load>) => void;

interface EndpointCounts {
  readonly total: Load;
  /** Of unary calls, by the method's short name. */
  readonly methods: Map<string, Load>;
  /** By the start of the minute, and then by prefix in Latin-1. Empty: no key. */
  readonly minutes: Map<number, Map<string, Load>>;
}

export class OwnRequests {
  readonly userAgent: string;
  readonly #clock: Pick<Clock, "now">;
  readonly #prefixes = new KeyPrefixes();
  readonly #endpoints = new Map<string, EndpointCounts>();

  constructor(userAgent: string, clock: Pick<Clock, "now">) {
    this.userAgent = userAgent;
    this.#clock = clock;
  }

  /** For `ClientOptions.createClient`. */
  readonly createClient = ({ text }: Endpoint, ...args: ConstructorParameters<typeof GrpcClient>): GrpcClient =>
    new CountingClient((path, request) => this.#counterOf(text, path, request), ...args);

  trafficTo(endpoint: string): Traffic {
    const { methods: counts, total } = this.#countsOf(endpoint);
    return { methods: counts, receivedBytes: total.receivedBytes, sentBytes: total.sentBytes };
  }

  /** @param endpoints - those of the members that the heat map covers. */
  subtractFrom({ minutes, rows }: PrefixHeatMap, endpoints: readonly string[]): PrefixHeatMap {
    const emptyRow = () => new Map<number, Load>();
    const own = new Map(rows.map(({ prefix }) => [prefix?.base64, emptyRow()]));
    for (const [start, prefixes] of endpoints.flatMap((endpoint) => [...this.#countsOf(endpoint).minutes])) {
      for (const [prefix, load] of prefixes) {
        const row = own.get(btoa(prefix)) ?? own.get(undefined) ?? emptyRow();
        entryOf(row, start, () => new Load()).add(load);
      }
    }
    const reduced = rows.map(({ prefix, requests, bytes }) => {
      const loads = [...minutes, (minutes.at(-1) ?? 0) + minuteMs].map(
        (start) => own.get(prefix?.base64)?.get(start) ?? new Load(),
      );
      return {
        prefix,
        requests: subtractMinutes(
          requests,
          loads.map((load) => load.requests),
        ),
        bytes: subtractMinutes(
          bytes,
          loads.map((load) => load.receivedBytes + load.sentBytes),
        ),
      };
    });
    const busiest = reduced
      .filter((row) => weightOf(row) > 0)
      .sort((one, other) => Number(!one.prefix) - Number(!other.prefix) || weightOf(other) - weightOf(one));
    return { minutes, rows: busiest };
  }

  /** Also takes the requests of a child process. */
  record({ endpoint, path, prefix, change }: OwnRequest): void {
    const { total, methods: byMethod, minutes } = this.#countsOf(endpoint);
    const now = this.#clock.now();
    const minute = entryOf(minutes, now - (now % minuteMs), () => new Map<string, Load>());
    if (minutes.size > minutesMax) minutes.delete(Math.min(...minutes.keys()));
    const loads = [total, entryOf(minute, prefix, () => new Load())];
    const name = path.slice(path.lastIndexOf("/") + 1);
    if (path !== methods.watch.path) loads.push(entryOf(byMethod, name, () => new Load()));
    for (const load of loads) load.add(Object.assign(new Load(), change));
  }

  #counterOf(endpoint: string, path: string, request: Uint8Array): Count {
    // Members count quorate's own services in neither place.
    if (!path.startsWith("/etcdserverpb.")) return () => undefined;
    const key = keyOf(path, request);
    const prefix = key === undefined ? "" : this.#prefixes.of(key).key;
    return (change) => this.record({ endpoint, path, prefix, change });
  }

  #countsOf(endpoint: string): EndpointCounts {
    return entryOf(this.#endpoints, endpoint, () => ({ total: new Load(), methods: new Map(), minutes: new Map() }));
  }
}

/**
 * A member counts a request in the minute in which its interval began, which may be the minute before.
 *
 * @param own - has one more minute than `values`.
 */
export function subtractMinutes(values: readonly number[], own: readonly number[]): number[] {
  const rest = [...values, 0];
  for (const [at, count] of [...own.entries()].reverse()) {
    const surplus = Math.max(0, count - rest[at]);
    rest[at] -= count - surplus;
    if (at > 0) rest[at - 1] = Math.max(0, rest[at - 1] - surplus);
  }
  return rest.slice(0, -1);
}

function entryOf<Key, Value>(map: Map<Key, Value>, key: Key, create: () => Value): Value {
  if (!map.has(key)) map.set(key, create());
  return map.get(key)!;
}

/** The key under whose prefix a member counts the call. */
function keyOf(path: string, request: Uint8Array): Uint8Array | undefined {
  if (path === methods.range.path) return RangeRequest.decode(request).key;
  if (path === methods.watch.path) return WatchRequest.decode(request).createRequest?.key;
  if (path !== methods.txn.path) return undefined;
  const { compare, success } = TxnRequest.decode(request);
  return compare.at(0)?.key ?? success.at(0)?.requestRange?.key;
}

type CounterOf = (path: string, firstRequest: Uint8Array) => Count;

/** Whether the member has counted the failure too, as it does for a timeout. After a lost connection, its counts stay. */
function isFromMember(error: unknown): boolean {
  if (!(error instanceof GrpcError) || error.code === Code.Canceled) return false;
  return error.code !== Code.Unavailable || error.message.startsWith("etcdserver: ");
}

class CountingClient extends GrpcClient {
  readonly #counterOf: CounterOf;

  constructor(counterOf: CounterOf, ...args: ConstructorParameters<typeof GrpcClient>) {
    super(...args);
    this.#counterOf = counterOf;
  }

  override async unary(path: string, request: Uint8Array, options?: CallOptions): Promise<Uint8Array> {
    if (options?.signal?.aborted === true) return super.unary(path, request, options);
    const count = this.#counterOf(path, request);
    // Counted in advance: a concurrent scrape may see the request before its response arrives here.
    count({ requests: 1, receivedBytes: request.length });
    // A member may count a canceled call as an error, a success or not at all. So the call continues without its caller.
    const { signal, ...uncanceled } = options ?? {};
    const response = super.unary(path, request, uncanceled);
    response.then(
      ({ length }) => count({ sentBytes: length }),
      (error: unknown) => count(isFromMember(error) ? { errors: 1 } : { requests: -1, receivedBytes: -request.length }),
    );
    if (signal === undefined) return response;
    return new Promise((resolve, reject) => {
      const cancel = (): void => reject(new GrpcError(Code.Canceled, "context canceled"));
      signal.addEventListener("abort", cancel, { once: true });
      response.then(resolve, reject).finally(() => signal.removeEventListener("abort", cancel));
    });
  }

  override stream(path: string, options?: CallOptions): ClientStream {
    const stream = super.stream(path, options);
    let count: Count | undefined;
    const counted: ClientStream = {
      send: (message) => {
        (count ??= this.#counterOf(path, message))({ requests: 1, receivedBytes: message.length });
        return stream.send(message);
      },
      halfClose: () => stream.halfClose(),
      cancel: () => stream.cancel(),
      async *[Symbol.asyncIterator]() {
        for await (const message of stream) {
          count?.({ sentBytes: message.length });
          yield message;
        }
      },
    };
    stream.onBacklog = (change) => counted.onBacklog?.(change);
    return counted;
  }
}
