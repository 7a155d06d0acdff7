/**
 * The client of a test. Members in a test keep no process alive, and Node ends when nothing does, whatever somebody awaits:
 * so each call holds the process until it is answered. In virtual time nothing does: a call ends only while time is turned.
 *
 * Who listens (to a watch, to a stream) must not, or a test that forgets to end it would never end itself. It holds the process
 * only as long as news can come of what the test did: shortly after each call, and until a short lease is over.
 */
import type { ChannelOptions } from "../client/channel.ts";
import {
  type CallOptions,
  Client,
  type Fields,
  type MessageStream,
  type StreamOpener,
} from "../client/tools/client.ts";
import type { Method } from "../client/methods.ts";
import type { ProcessHold } from "../platform/node/index.ts";

/** A call is over by then; see the time limits of `TestClient`. */
const callMsMax = 12_000;
/** In this time a new stream is there, and has told what there was to tell. */
const openMs = 1_000;
/** In this time what a call has caused is told to all who listen. */
const echoMs = 300;
/** How late a lease may end. */
const leaseSlackMs = 1_500;
/** Nobody waits in a test for the end of a lease that is longer. */
const leaseMsMax = 5_000;

export class HeldClient extends Client {
  readonly #hold: ProcessHold | undefined;
  /** When short leases end by themselves, by their ids. */
  readonly #leases = new Map<bigint, number>();
  #listeners = 0;
  #news: Promise<void> | undefined;

  /** @param hold - absent in virtual time. */
  constructor(options: ChannelOptions, hold: ProcessHold | undefined) {
    super(options);
    this.#hold = hold;
  }

  /** For watches and renewed leases, which open their streams again and again: they hold nothing by that. */
  get background(): StreamOpener {
    return {
      channel: this.channel,
      hasCredentials: this.hasCredentials,
      open: (method, options) => super.open(method, options),
    };
  }

  override call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options?: CallOptions,
  ): Promise<Response> {
    const answer = this.#call(method, fields, options);
    return this.#hold?.during(answer, callMsMax) ?? answer;
  }

  override async open<Request, Response>(
    method: Method<Request, Response>,
    options?: CallOptions,
  ): Promise<MessageStream<Request, Response>> {
    this.#hold?.keepFor(openMs);
    const stream = await super.open(method, options);
    return { ...stream, [Symbol.asyncIterator]: () => this.#listen(stream) };
  }

  override close(): void {
    super.close();
    this.#hold?.release();
  }

  /** A lease ends by itself in so long, from now on. */
  leaseEnds(id: bigint, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1_000;
    if (ttlMs > leaseMsMax) return;
    this.#leases.set(id, this.channel.clock.monotonic() + ttlMs + leaseSlackMs);
    this.#holdForNews();
  }

  /** It was revoked, or is renewed. */
  forgetLease(id: bigint): void {
    if (this.#leases.delete(id)) this.#holdForNews();
  }

  /** Somebody waits for news, until the returned function is called. */
  listening(): () => void {
    this.#listeners++;
    this.#holdForNews(openMs);
    let isOver = false;
    return () => {
      if (isOver) return;
      isOver = true;
      if (--this.#listeners === 0) this.#hold?.release();
    };
  }

  /** Calls wait for `news`: by then no connection leads to a member that has just crashed. */
  waitFor(news: Promise<void>): void {
    this.#news = news;
    void news.then(() => {
      if (this.#news === news) this.#news = undefined;
    });
  }

  async #call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options?: CallOptions,
  ): Promise<Response> {
    if (this.#news !== undefined) await this.#news;
    try {
      return await super.call(method, fields, options);
    } finally {
      this.#holdForNews();
    }
  }

  async *#listen<Response>(stream: AsyncIterable<Response>): AsyncGenerator<Response> {
    const release = this.listening();
    try {
      yield* stream;
    } finally {
      release();
    }
  }

  #holdForNews(leastMs = echoMs): void {
    if (this.#listeners === 0) return;
    const nowMs = this.channel.clock.monotonic();
    let untilMs = nowMs + leastMs;
    for (const [id, endMs] of this.#leases) {
      if (endMs < nowMs) this.#leases.delete(id);
      else untilMs = Math.max(untilMs, endMs);
    }
    this.#hold?.keepFor(untilMs - nowMs);
  }
}
