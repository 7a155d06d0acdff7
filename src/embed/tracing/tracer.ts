/**
 * `--enable-distributed-tracing`: records a span for each sampled gRPC call, with a child span for each request. The
 * caller's trace decides the sampling if there is one, and otherwise `--distributed-tracing-sampling-rate`.
 *
 * @see etcd server/embed/config_tracing.go. Names and attributes follow OpenTelemetry's otelgrpc and etcd 3.7.
 */
import type { HandledCall, StreamCall } from "../../grpc/calls.ts";
import { isV37OrLater, parseVersion } from "../../membership/version.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Member } from "../../server/contract/member.ts";
import type { EndSpan, StreamTracer } from "../../server/contract/stream-tracer.ts";
import { Code } from "../../wire/errors.ts";
import type { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { FlagValues } from "../settings/flags.ts";
import { callAttributes, newCallAttributes } from "./call-attributes.ts";
import { renewalSpan, requestSpan, type RequestSpan, watchSpan } from "./request-span.ts";
import { encodeSpan, type Span } from "./span-encoder.ts";
import { SpanExporter } from "./span-exporter.ts";
import { type OpenSpan, StreamTrace } from "./stream-trace.ts";
import { childContext, type SpanContext, spanContextOf } from "./span-context.ts";

const rateDenominator = 1_000_000;

/** Status codes that indicate a server error rather than a caller error. */
const serverErrorCodes: ReadonlySet<number> = new Set([
  Code.Unknown,
  Code.DeadlineExceeded,
  Code.Unimplemented,
  Code.Internal,
  Code.Unavailable,
  Code.DataLoss,
]);

export class Tracer implements StreamTracer {
  readonly #platform: Platform;
  readonly #rate: number;
  readonly #exporter: SpanExporter;
  readonly #streams = new WeakMap<object, StreamTrace>();
  #member: Pick<Member, "serverVersion"> | undefined;

  private constructor(platform: Platform, rate: number, exporter: SpanExporter) {
    this.#platform = platform;
    this.#rate = rate;
    this.#exporter = exporter;
  }

  /** @returns undefined if tracing is disabled. */
  static start(values: FlagValues, platform: Platform): Tracer | undefined {
    if (!values["enable-distributed-tracing"]) return undefined;
    const instance = values["distributed-tracing-instance-id"];
    const exporter = new SpanExporter(platform, values["distributed-tracing-address"], {
      "service.name": values["distributed-tracing-service-name"],
      ...(instance === "" ? {} : { "service.instance.id": instance }),
    });
    platform.log.withCaller("embed/tracing/tracer.ts").info("distributed tracing setup enabled");
    return new Tracer(platform, values["distributed-tracing-sampling-rate"] / rateDenominator, exporter);
  }

  /** Call once the member exists. Spans follow the conventions of the etcd version that it reports. */
  setMember(member: Pick<Member, "serverVersion">): void {
    this.#member = member;
  }

  /** For `GrpcServerOptions.onHandled`. */
  readonly onHandled = (call: HandledCall, code: number, tookMs: number, message: string): void => {
    const stream = this.#streams.get(call);
    const { random, clock } = this.#platform;
    const context = stream === undefined ? spanContextOf(call, this.#rate, random) : stream.context;
    if (context === undefined) return;
    const endedAt = stream?.now ?? clock.now();
    for (const span of stream?.close() ?? []) this.#recordOpen(context, span, endedAt);
    const isError = serverErrorCodes.has(code);
    const startedAt = endedAt - tookMs;
    this.#record(context, {
      name: call.method.path.slice(1),
      startedAt,
      endedAt,
      attributes: isV37OrLater(parseVersion(this.#member?.serverVersion ?? ""))
        ? newCallAttributes(call, code)
        : callAttributes(call, code),
      ...(isError ? { error: message } : {}),
    });
    const request = requestSpan(call);
    if (request !== undefined) this.#recordRequest(context, request, { startedAt, endedAt, code });
  };

  watch(call: StreamCall, key: Uint8Array, request: WatchCreateRequest): EndSpan | undefined {
    return this.#begin(call, () => watchSpan(key, request));
  }

  renewal(call: StreamCall, leaseId: bigint): EndSpan | undefined {
    return this.#begin(call, () => renewalSpan(leaseId));
  }

  async stop(): Promise<void> {
    await this.#exporter.stop();
  }

  #begin(call: StreamCall, describe: () => RequestSpan): EndSpan | undefined {
    const stream = this.#streamOf(call);
    const { context } = stream;
    if (context === undefined) return undefined;
    const span = stream.begin(describe());
    return () => {
      if (stream.end(span)) this.#recordOpen(context, span, stream.now);
    };
  }

  #streamOf(call: StreamCall): StreamTrace {
    const known = this.#streams.get(call);
    if (known !== undefined) return known;
    const { random, clock } = this.#platform;
    const stream = new StreamTrace(spanContextOf(call, this.#rate, random), clock);
    this.#streams.set(call, stream);
    return stream;
  }

  #recordOpen(call: SpanContext, { request, startedAt }: OpenSpan, endedAt: number): void {
    const { name, attributes } = request;
    const context = childContext(call, this.#platform.random);
    this.#record(context, { name, attributes, startedAt, endedAt, isInternal: true });
  }

  /** Records the child span of a unary call. */
  #recordRequest(
    call: SpanContext,
    { name, attributes, isProposal }: RequestSpan,
    { startedAt, endedAt, code }: { startedAt: number; endedAt: number; code: number },
  ): void {
    // A request is proposed in the event loop iteration in which it arrives, and gets its response in the one that
    // applies it.
    const events = [
      { name: "Send raft proposal", at: startedAt },
      { name: "Receive raft result", at: endedAt },
    ];
    this.#record(childContext(call, this.#platform.random), {
      name,
      startedAt,
      endedAt,
      attributes,
      events: isProposal && code === Code.OK ? events : [],
      isInternal: true,
    });
  }

  #record(context: SpanContext, span: Omit<Span, keyof SpanContext>): void {
    this.#exporter.add(encodeSpan({ ...context, ...span }));
  }
}
