/** What was asked on one stream: a span for each, open for as long as the member works on it. */
import type { Clock } from "../../platform/clock.ts";
import type { RequestSpan } from "./request-span.ts";
import type { SpanContext } from "./span-context.ts";

export interface OpenSpan {
  readonly request: RequestSpan;
  /** Wall clock, milliseconds with fraction. */
  readonly startedAt: number;
}

export class StreamTrace {
  /** Undefined: the stream's trace is not kept. */
  readonly place: SpanContext | undefined;
  readonly #clock: Clock;
  /** Between the two clocks, read once: within a stream times keep their order whatever happens to the wall clock. */
  readonly #epochMs: number;
  readonly #open = new Set<OpenSpan>();

  constructor(place: SpanContext | undefined, clock: Clock) {
    this.place = place;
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

  /** False when it had ended before. */
  end(span: OpenSpan): boolean {
    return this.#open.delete(span);
  }

  /** Ends all that are still open. */
  close(): OpenSpan[] {
    const open = [...this.#open];
    this.#open.clear();
    return open;
  }
}
