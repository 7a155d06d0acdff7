/** The spans of one stream. Each request has a span that stays open while the member handles it. */
import type { Clock } from "../../platform/clock.ts";
import type { RequestSpan } from "./request-span.ts";
import type { SpanContext } from "./span-context.ts";

export interface OpenSpan {
  readonly request: RequestSpan;
  /** Wall clock, milliseconds with fraction. */
  readonly startedAt: number;
}

export class StreamTrace {
  /** Undefined if the stream is not sampled. */
  readonly context: SpanContext | undefined;
  readonly #clock: Clock;
  /**
   * The offset from the monotonic to the wall clock. Read once, so that a wall clock jump cannot reorder a stream's
   * times.
   */
  readonly #epochMs: number;
  readonly #open = new Set<OpenSpan>();

  constructor(context: SpanContext | undefined, clock: Clock) {
    this.context = context;
    this.#clock = clock;
    this.#epochMs = clock.now() - clock.monotonic();
  }

  /** Wall clock, milliseconds with fraction. */
  get now(): number {
    return this.#epochMs + this.#clock.monotonic();
  }

  begin(request: RequestSpan): OpenSpan {
    const span = { request, startedAt: this.now };
    this.#open.add(span);
    return span;
  }

  /** @returns false if the span had already ended. */
  end(span: OpenSpan): boolean {
    return this.#open.delete(span);
  }

  /** Ends and returns all open spans. */
  close(): OpenSpan[] {
    const open = [...this.#open];
    this.#open.clear();
    return open;
  }
}
