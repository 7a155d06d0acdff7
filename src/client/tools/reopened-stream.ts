/**
 * One bidirectional call to whichever member serves it: opened when its owner needs it, opened again after a loss, and over
 * when the owner closes it, also while it is still being opened.
 *
 *     idle ──start──► opening ──► open ──loss──► waiting ──► opening ...
 *      ▲                 │          │               │
 *      └───────── close, or a loss that another stream does not repair
 */
import type { Clock, Timer } from "../../platform/clock.ts";
import { type ClientError, clientError } from "../client-error.ts";
import type { Fields, MessageStream } from "../message-stream.ts";

/** Who talks on the stream. Nothing is told to it after `close`. */
export interface StreamOwner<Response> {
  /** A new stream: what the member must know has to be said again. */
  opened(): void;
  received(response: Response): void;
  /**
   * The stream is gone, or could not be had.
   *
   * @param error - undefined when the member ended it without one.
   * @returns whether to open another one.
   */
  lost(error: ClientError | undefined): boolean;
}

export interface ReopenedStreamOptions<Request, Response> {
  readonly clock: Clock;
  /** Waits as long as it takes. @throws {ClientError} by rejection. */
  readonly open: () => Promise<MessageStream<Request, Response>>;
  /** Pause before a lost stream is opened again. */
  readonly reopenMs: number;
  readonly owner: StreamOwner<Response>;
}

/** Each stream has a state object of its own: one that is not the present state belongs to a stream that is given up. */
type State<Request, Response> =
  | { readonly kind: "idle" }
  | { readonly kind: "opening" }
  | { readonly kind: "open"; readonly stream: MessageStream<Request, Response> }
  | { readonly kind: "waiting"; readonly timer: Timer };

export class ReopenedStream<Request, Response> {
  readonly #options: ReopenedStreamOptions<Request, Response>;
  #state: State<Request, Response> = { kind: "idle" };

  constructor(options: ReopenedStreamOptions<Request, Response>) {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#state.kind === "open";
  }

  /** Opens the stream unless it is there or on its way. */
  start(): void {
    if (this.#state.kind === "idle") void this.#run();
  }

  /** Does nothing while there is no stream; `opened` is the time to say what a new one must know. */
  send(request: Fields<Request>): void {
    // A message that cannot be sent is the stream's loss, which the reading side notices.
    if (this.#state.kind === "open") this.#state.stream.send(request).catch(() => undefined);
  }

  /** May be started again. */
  close(): void {
    const state = this.#state;
    this.#state = { kind: "idle" };
    if (state.kind === "open") state.stream.cancel();
    if (state.kind === "waiting") state.timer.cancel();
  }

  async #run(): Promise<void> {
    const opening = { kind: "opening" } as const;
    this.#state = opening;
    let stream: MessageStream<Request, Response>;
    try {
      stream = await this.#options.open();
    } catch (error) {
      if (this.#state === opening) this.#lost(clientError(error));
      return;
    }
    if (this.#state !== opening) {
      stream.cancel();
      return;
    }
    const open = { kind: "open", stream } as const;
    this.#state = open;
    this.#options.owner.opened();
    const responses = stream[Symbol.asyncIterator]();
    for (;;) {
      let next: IteratorResult<Response>;
      try {
        next = await responses.next();
      } catch (error) {
        if (this.#state === open) this.#lost(clientError(error));
        return;
      }
      if (this.#state !== open) return;
      if (next.done === true) {
        this.#lost(undefined);
        return;
      }
      this.#options.owner.received(next.value);
    }
  }

  #lost(error: ClientError | undefined): void {
    const { clock, owner, reopenMs } = this.#options;
    const idle = { kind: "idle" } as const;
    this.#state = idle;
    // The owner may have closed or started it again when it was told.
    if (!owner.lost(error) || this.#state !== idle) return;
    this.#state = { kind: "waiting", timer: clock.setTimer(() => void this.#run(), reopenMs) };
  }
}
