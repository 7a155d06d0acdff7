/**
 * A bidirectional stream to any member, opened on demand and reopened when it is lost. Its owner can close it in any
 * state, including while it is opening.
 *
 *     idle ──start──► opening ──► open ──loss──► waiting ──► opening ...
 *      ▲                 │          │               │
 *      └───────── close, or a loss that the owner does not retry
 */
import type { Clock, Timer } from "../../platform/clock.ts";
import { type ClientError, clientError } from "../client-error.ts";
import type { Fields, MessageStream } from "../message-stream.ts";

/** The stream's callbacks. None is called after `close`. */
export interface StreamOwner<Response> {
  /** A new stream is open. The owner must resend its state. */
  opened(): void;
  received(response: Response): void;
  /**
   * The stream ended or could not be opened.
   *
   * @param error - undefined if the member ended the stream with status OK.
   * @returns whether to reopen the stream.
   */
  lost(error: ClientError | undefined): boolean;
}

export interface ReopenedStreamOptions<Request, Response> {
  readonly clock: Clock;
  /** Has no deadline. @throws {ClientError} */
  readonly open: () => Promise<MessageStream<Request, Response>>;
  /** Delay before a lost stream is reopened. */
  readonly reopenMs: number;
  readonly owner: StreamOwner<Response>;
}

/** Each stream has its own state object, so an identity comparison detects that a stream was abandoned. */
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

  /** Opens the stream if it is idle. */
  start(): void {
    if (this.#state.kind === "idle") void this.#run();
  }

  /** Drops the request unless the stream is open. The owner resends its state in `opened`. */
  send(request: Fields<Request>): void {
    // A failed send means that the stream is lost, which the read loop reports.
    if (this.#state.kind === "open") this.#state.stream.send(request).catch(() => undefined);
  }

  /** The stream can be started again afterwards. */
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
    // The owner may close or restart the stream in its callback.
    if (!owner.lost(error) || this.#state !== idle) return;
    this.#state = { kind: "waiting", timer: clock.setTimer(() => void this.#run(), reopenMs) };
  }
}
