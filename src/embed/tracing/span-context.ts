/** The trace and span IDs of a call. */
import type { HandledCall } from "../../grpc/calls.ts";
import type { Random } from "../../platform/random.ts";
import type { Span } from "./span-encoder.ts";
import { parseTraceParent } from "./trace-context.ts";

/** The longest `tracestate` that is propagated, as W3C Trace Context recommends. */
const traceStateMax = 512;

/** The part of a span that is known when the call starts. */
export type SpanContext = Pick<Span, "traceId" | "spanId" | "parentSpanId" | "traceState">;

/**
 * Undefined when the call is not sampled. The caller's trace decides if there is one; otherwise sampling is random.
 *
 * @param rate - 0 to 1.
 */
export function spanContextOf(
  call: Pick<HandledCall, "metadata">,
  rate: number,
  random: Random,
): SpanContext | undefined {
  const parent = parseTraceParent(call.metadata("traceparent"));
  const isSampled = parent === undefined ? random.float() < rate : parent.isSampled;
  if (!isSampled) return undefined;
  const traceState = parent === undefined ? "" : (call.metadata("tracestate") ?? "");
  return {
    traceId: parent?.traceId ?? random.bytes(16),
    spanId: random.bytes(8),
    parentSpanId: parent?.spanId,
    traceState: traceState.length > traceStateMax ? "" : traceState,
  };
}

/** The context for a child of the call's span. */
export function childContext({ traceId, traceState, spanId }: SpanContext, random: Random): SpanContext {
  return { traceId, traceState, spanId: random.bytes(8), parentSpanId: spanId };
}
