/**
 * Multiplexes watches on one stream to a member. A lost stream is reopened, and each watch is recreated at its next
 * revision.
 *
 * Watches are created one at a time, because the response to a rejected create request has no watch ID.
 *
 * @see etcd client/v3/watch.go, `watchGRPCStream`
 */
import type { Clock } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { WatchCreateRequest, type WatchRequest, type WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { ClientError } from "../client-error.ts";
import type { Fields, MessageStream } from "../message-stream.ts";
import { ReopenedStream } from "./reopened-stream.ts";

/** Delay before a lost stream is reopened. */
const reopenMs = 100;
/** How long "no leader" errors are tolerated after a lost stream. An election takes less, even on busy machines. */
const electionMs = 15_000;
/** Consecutive stale token errors after which a watch fails. */
const staleTokensMax = 3;
/** The watch ID of responses that apply to all watches of a stream. */
export const allWatches = -1n;

/** A watch that tracks its own next revision. */
export interface StreamWatch {
  /** The current create request, which starts at the initial revision or after the last delivered one. */
  readonly request: Fields<WatchCreateRequest>;
  /** Receives `created` (again after each reconnect), events and progress notifications. `canceled` is the last response. */
  response(response: WatchResponse): void;
  /** The stream failed permanently. No callback follows. */
  failed(error: ClientError): void;
}

export interface WatchStreamOptions {
  readonly clock: Clock;
  readonly open: () => Promise<MessageStream<WatchRequest, WatchResponse>>;
  /** Whether "no leader" fails all watches. Otherwise other members are tried indefinitely. */
  readonly endsWithoutLeader: boolean;
  /** Whether a watch that was rejected with this reason can be retried on a new stream. */
  readonly isStaleToken: (cancelReason: string) => boolean;
  /** All watches are synced up to the header's revision. */
  readonly progress: (response: WatchResponse) => void;
}

interface Pending {
  /** Undefined if the watch was cancelled after its create request was sent. The response must still be consumed. */
  watch: StreamWatch | undefined;
  staleTokens: number;
}

interface Running {
  readonly watch: StreamWatch;
  /** The merged fragments of an incomplete response. */
  parts: WatchResponse | undefined;
}

export class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #stream: ReopenedStream<WatchRequest, WatchResponse>;
  /** Watches waiting to be created. While the stream is open, the first one's request is in flight. */
  #pending: Pending[] = [];
  readonly #running = new Map<bigint, Running>();
  /** Progress requests that are deferred until all earlier watches are created. */
  #deferredProgressRequests = 0;
  /** A progress request is in flight. */
  #isProgressInFlight = false;
  /** A stream was lost and no response has arrived since, so an election may be in progress. */
  #isLost = false;
  /** Start of the current series of "no leader" errors. */
  #leaderlessSince: number | undefined;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
    const { clock, open } = options;
    this.#stream = new ReopenedStream({
      clock,
      open,
      reopenMs,
      owner: {
        opened: () => this.#createNext(),
        received: (response) => this.#onResponse(response),
        lost: (error) => this.#onStreamLost(error),
      },
    });
  }

  /** Number of pending and active watches. */
  get size(): number {
    return this.#running.size + this.#pending.filter(({ watch }) => watch !== undefined).length;
  }

  add(watch: StreamWatch): void {
    this.#pending.push({ watch, staleTokens: 0 });
    if (!this.#stream.isOpen) this.#stream.start();
    else if (this.#pending.length === 1) this.#createNext();
  }

  /** Cancels a watch. It receives no further callbacks. */
  cancel(watch: StreamWatch): void {
    const [first] = this.#pending;
    if (this.#stream.isOpen && first?.watch === watch) first.watch = undefined;
    else this.#pending = this.#pending.filter((other) => other.watch !== watch);
    for (const [watchId, other] of this.#running) {
      if (other.watch !== watch) continue;
      this.#running.delete(watchId);
      this.#stream.send({ cancelRequest: { watchId } });
    }
  }

  /** Requests a progress notification once the pending watches are created. */
  requestProgress(): void {
    if (this.size === 0) return;
    this.#deferredProgressRequests++;
    if (this.#stream.isOpen && this.#pending.length === 0) this.#sendProgressRequests();
  }

  /** Sends the progress request in flight again, because the member may have ignored it. */
  repeatProgressRequest(): void {
    if (this.#isProgressInFlight) this.#stream.send({ progressRequest: {} });
  }

  /** Closes the stream. The watches receive no further callbacks. */
  close(): void {
    this.#clear();
    this.#stream.close();
  }

  #clear(): StreamWatch[] {
    const watches = this.#allWatches().flatMap(({ watch }) => watch ?? []);
    this.#running.clear();
    this.#pending = [];
    this.#deferredProgressRequests = 0;
    this.#isProgressInFlight = false;
    return watches;
  }

  /** All watches in the order in which to recreate them: the active ones first. */
  #allWatches(): Pending[] {
    return [...Array.from(this.#running.values(), ({ watch }) => ({ watch, staleTokens: 0 })), ...this.#pending];
  }

  #createNext(): void {
    const [first] = this.#pending;
    if (first?.watch !== undefined) {
      this.#stream.send({ createRequest: WatchCreateRequest.fromPartial(first.watch.request) });
    } else this.#sendProgressRequests();
  }

  #sendProgressRequests(): void {
    for (; this.#deferredProgressRequests > 0; this.#deferredProgressRequests--) {
      this.#isProgressInFlight = true;
      this.#stream.send({ progressRequest: {} });
    }
  }

  #onResponse(response: WatchResponse): void {
    this.#isLost = false;
    this.#leaderlessSince = undefined;
    if (response.created) this.#onCreated(response);
    else if (response.watchId === allWatches) {
      this.#isProgressInFlight = false;
      this.#options.progress(response);
    } else this.#deliver(response);
  }

  #onCreated(response: WatchResponse): void {
    const pending = this.#pending.shift();
    if (pending === undefined) return;
    const { watch } = pending;
    if (response.canceled) {
      if (watch !== undefined && this.#reopenIfStaleToken(pending, response)) return;
    } else if (watch === undefined) this.#stream.send({ cancelRequest: { watchId: response.watchId } });
    else this.#running.set(response.watchId, { watch, parts: undefined });
    // Send the next request first, because the callback may add more watches.
    this.#createNext();
    watch?.response(response);
  }

  /** If the stream's token is stale, reopens the stream, which gets a new token. @returns whether it did. */
  #reopenIfStaleToken(pending: Pending, { cancelReason }: WatchResponse): boolean {
    if (pending.staleTokens >= staleTokensMax || !this.#options.isStaleToken(cancelReason)) return false;
    pending.staleTokens++;
    this.#pending.unshift(pending);
    this.#requeueAll();
    this.#stream.close();
    this.#stream.start();
    return true;
  }

  #deliver(part: WatchResponse): void {
    const running = this.#running.get(part.watchId);
    if (running === undefined) return; // cancelled while the response was in flight
    const { parts } = running;
    const response = parts === undefined ? part : { ...part, events: [...parts.events, ...part.events] };
    running.parts = part.fragment ? response : undefined;
    if (part.fragment) return;
    const { watchId } = response;
    if (response.canceled) this.#running.delete(watchId);
    // A member keeps a compacted watch, and reports no progress for its stream, until the client cancels it.
    if (response.compactRevision !== 0n) this.#stream.send({ cancelRequest: { watchId } });
    running.watch.response(response);
  }

  #onStreamLost(error: ClientError | undefined): boolean {
    if (error !== undefined && !this.#isTransient(error)) {
      for (const watch of this.#clear()) watch.failed(error);
      return false;
    }
    this.#isLost = true;
    this.#requeueAll();
    return this.#pending.length > 0;
  }

  /** Whether a new stream may succeed. */
  #isTransient({ code, description }: ClientError): boolean {
    if (code !== Code.Unavailable && code !== Code.Internal) return false;
    if (description !== reasons.noLeader.message || !this.#options.endsWithoutLeader) return true;
    // A member ends an established stream only after it has been leaderless for a while, so do not wait again.
    if (!this.#isLost) return false;
    const now = this.#options.clock.monotonic();
    this.#leaderlessSince ??= now;
    return now - this.#leaderlessSince < electionMs;
  }

  /** Marks all watches for recreation. */
  #requeueAll(): void {
    if (this.#isProgressInFlight) this.#deferredProgressRequests++;
    this.#isProgressInFlight = false;
    this.#pending = this.#allWatches().filter(({ watch }) => watch !== undefined);
    this.#running.clear();
  }
}
