/**
 * All watches that share one stream to a member. A stream that is lost is opened again, and each watch is asked for once more
 * from where it is by then.
 *
 * Creation is one at a time, as a member's answer to a creation that it refuses carries no id to tell it by.
 *
 * @see etcd client/v3/watch.go, `watchGRPCStream`
 */
import type { Clock } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { WatchCreateRequest, type WatchRequest, type WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { ClientError } from "../client-error.ts";
import type { Fields, MessageStream } from "../message-stream.ts";
import { ReopenedStream } from "./reopened-stream.ts";

/** Pause before a lost stream is opened again. */
const reopenMs = 100;
/** How long members may say that they have no leader after a stream was lost: an election takes less, also on busy machines. */
const electionMs = 15_000;
/** How often in a row one watch may be refused for a token before that is its end. */
const staleTokensMax = 3;
/** The id of answers that concern all watches of a stream. */
export const allWatches = -1n;

/** A watch, which keeps its own place. */
export interface StreamWatch {
  /** How it is asked for now: from its beginning, or behind what it was given last. */
  readonly request: Fields<WatchCreateRequest>;
  /** Created (each time it is), events, progress; `canceled` is the last. */
  response(response: WatchResponse): void;
  /** The stream cannot be had any more; nothing follows. */
  failed(error: ClientError): void;
}

export interface WatchStreamOptions {
  readonly clock: Clock;
  readonly open: () => Promise<MessageStream<WatchRequest, WatchResponse>>;
  /** Members that have no leader end all watches; without it another member is tried, for as long as it takes. */
  readonly endsWithoutLeader: boolean;
  /** Whether a watch that was refused with this status may be asked for again on a new stream. */
  readonly isStaleToken: (cancelReason: string) => boolean;
  /** All watches have been told everything up to the header's revision. */
  readonly progress: (response: WatchResponse) => void;
}

interface Pending {
  /** Undefined: cancelled while the member had been asked for it already, so its answer must be met. */
  watch: StreamWatch | undefined;
  staleTokens: number;
}

interface Running {
  readonly watch: StreamWatch;
  /** Parts of a response that is not complete. */
  parts: WatchResponse | undefined;
}

export class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #stream: ReopenedStream<WatchRequest, WatchResponse>;
  /** Waiting for their creation; the first one has been asked for when the stream is open. */
  #pending: Pending[] = [];
  readonly #running = new Map<bigint, Running>();
  /** Requests for progress that wait until all watches from before them are created. */
  #progressWaiting = 0;
  /** A member has been asked for progress and has not answered. */
  #isProgressAsked = false;
  /** A stream was lost and no other has served since: an election may be under way. */
  #isLost = false;
  /** Since when members have said only that they have no leader. */
  #leaderlessSince: number | undefined;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
    const { clock, open } = options;
    this.#stream = new ReopenedStream({
      clock,
      open,
      reopenMs,
      owner: {
        opened: () => this.#askNext(),
        received: (response) => this.#received(response),
        lost: (error) => this.#lost(error),
      },
    });
  }

  /** Watches that are asked for or running. */
  get size(): number {
    return this.#running.size + this.#pending.filter(({ watch }) => watch !== undefined).length;
  }

  add(watch: StreamWatch): void {
    this.#pending.push({ watch, staleTokens: 0 });
    if (!this.#stream.isOpen) this.#stream.start();
    else if (this.#pending.length === 1) this.#askNext();
  }

  /** Nothing is told to `watch` any more. */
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

  /** Asks the member how far all watches are, once those asked for are created. */
  requestProgress(): void {
    if (this.size === 0) return;
    this.#progressWaiting++;
    if (this.#stream.isOpen && this.#pending.length === 0) this.#askProgress();
  }

  /** Nothing is told to any watch any more. */
  close(): void {
    this.#forget();
    this.#stream.close();
  }

  #forget(): StreamWatch[] {
    const watches = this.#all().flatMap(({ watch }) => watch ?? []);
    this.#running.clear();
    this.#pending = [];
    this.#progressWaiting = 0;
    this.#isProgressAsked = false;
    return watches;
  }

  /** Those that ran come first again. */
  #all(): Pending[] {
    return [...Array.from(this.#running.values(), ({ watch }) => ({ watch, staleTokens: 0 })), ...this.#pending];
  }

  #askNext(): void {
    const [first] = this.#pending;
    if (first?.watch !== undefined) {
      this.#stream.send({ createRequest: WatchCreateRequest.fromPartial(first.watch.request) });
    } else this.#askProgress();
  }

  #askProgress(): void {
    for (; this.#progressWaiting > 0; this.#progressWaiting--) {
      this.#isProgressAsked = true;
      this.#stream.send({ progressRequest: {} });
    }
  }

  #received(response: WatchResponse): void {
    this.#isLost = false;
    this.#leaderlessSince = undefined;
    if (response.created) this.#created(response);
    else if (response.watchId === allWatches) {
      this.#isProgressAsked = false;
      this.#options.progress(response);
    } else this.#told(response);
  }

  #created(response: WatchResponse): void {
    const pending = this.#pending.shift();
    if (pending === undefined) return;
    const { watch } = pending;
    if (response.canceled) {
      if (watch !== undefined && this.#isStaleToken(pending, response)) return;
    } else if (watch === undefined) this.#stream.send({ cancelRequest: { watchId: response.watchId } });
    else this.#running.set(response.watchId, { watch, parts: undefined });
    // First the next one: the watch may add others when it is told.
    this.#askNext();
    watch?.response(response);
  }

  /** The token of the whole stream is too old: a new stream comes with a new one. */
  #isStaleToken(pending: Pending, { cancelReason }: WatchResponse): boolean {
    if (pending.staleTokens >= staleTokensMax || !this.#options.isStaleToken(cancelReason)) return false;
    pending.staleTokens++;
    this.#pending.unshift(pending);
    this.#startOver();
    this.#stream.close();
    this.#stream.start();
    return true;
  }

  #told(part: WatchResponse): void {
    const running = this.#running.get(part.watchId);
    if (running === undefined) return; // cancelled by us, answers were on their way
    const { parts } = running;
    const response = parts === undefined ? part : { ...part, events: [...parts.events, ...part.events] };
    running.parts = part.fragment ? response : undefined;
    if (part.fragment) return;
    if (response.canceled) this.#running.delete(response.watchId);
    running.watch.response(response);
  }

  #lost(error: ClientError | undefined): boolean {
    if (error !== undefined && !this.#isPassing(error)) {
      for (const watch of this.#forget()) watch.failed(error);
      return false;
    }
    this.#isLost = true;
    this.#startOver();
    return this.#pending.length > 0;
  }

  /** Whether a new stream may repair it. */
  #isPassing({ code, description }: ClientError): boolean {
    if (code !== Code.Unavailable && code !== Code.Internal) return false;
    if (description !== reasons.noLeader.message || !this.#options.endsWithoutLeader) return true;
    // A member ends a stream that it serves only some time after its leader is lost: it has waited for us.
    if (!this.#isLost) return false;
    const now = this.#options.clock.monotonic();
    this.#leaderlessSince ??= now;
    return now - this.#leaderlessSince < electionMs;
  }

  /** All are to be created anew. */
  #startOver(): void {
    if (this.#isProgressAsked) this.#progressWaiting++;
    this.#isProgressAsked = false;
    this.#pending = this.#all().filter(({ watch }) => watch !== undefined);
    this.#running.clear();
  }
}
