/**
 * Attributes every call to a client, a method and a key prefix, and records the slow calls. A unary call is counted
 * when it is settled. A stream is counted incrementally: {@link RequestStatistics.collectStreams} adds what it has
 * transferred since the last collection.
 */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { HandledCall, MeteredCall, MethodStats, StreamCall } from "../../grpc/calls.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code } from "../../wire/errors.ts";
import type { RangeRequest, TxnRequest } from "../../wire/hot/types.ts";
import type { Member } from "../contract/member.ts";
import { Clients } from "./clients.ts";
import { DiagnosticCalls } from "./diagnostic-calls.ts";
import { KeyPrefixes } from "./key-prefixes.ts";
import { type Label, noLabel } from "./label.ts";
import { Load } from "./load-table.ts";
import { LoadWindow } from "./load-window.ts";
import { type Operation, operationOf, rangeOperation, readOnlyTxn } from "./operations.ts";
import { overdueMs, OverdueRequests } from "./overdue-requests.ts";
import {
  type AppliedWrite,
  failedWritePhases,
  noPhases,
  type Phases,
  readPhases,
  type Span,
  withMemoryWait,
  writePhases,
} from "./phases.ts";
import { Recent } from "./recent.ts";

const slowRequestsMax = 100;
/** A request up to this size never waits for memory. */
const smallRequestBytes = 1024;
/** Failures after which a write may still be in the log. */
const unknownOutcomes: readonly number[] = [Code.Canceled, Code.DeadlineExceeded, Code.Unavailable];
/** The failure of a call that has been counted already. */
const lateError: Load = Object.assign(new Load(), { errors: 1 });

export interface SlowCall {
  readonly at: number;
  readonly client: Label;
  readonly method: Label;
  readonly prefix: Label;
  readonly code: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  readonly phases: Phases;
}

/** What is known about a call in progress; stored in `call.profile`. */
export class CallProfile {
  prefix: Label = noLabel;
  /** Set for a stream, which may outlive its token. */
  client: Label | undefined = undefined;
  /** Overrides the operation of the call's method. */
  operation: Operation | undefined = undefined;
  /** When a read reached its handler, on the monotonic clock; 0 if that was not measured. */
  admittedMs = 0;
  /** When a read could start, on the monotonic clock: 0 if it did not wait, Infinity while it waits for the read index. */
  readyMs = 0;
  write: AppliedWrite | undefined = undefined;
  /** Set while the response of a settled call waits for the client. */
  unsent: { readonly code: number; readonly phases: Phases } | undefined = undefined;
  /** The part of the call's totals that has been counted. */
  countedMessages = 0;
  countedReceivedBytes = 0;
  countedSentBytes = 0;
}

export class RequestStatistics {
  readonly window: LoadWindow;
  readonly prefixes = new KeyPrefixes();
  readonly overdue = new OverdueRequests();
  readonly slowCalls = new Recent<SlowCall>(slowRequestsMax);
  /** Totals since the start. */
  readonly total = new Load();
  readonly latencyMs = new Histogram(exponentialBounds(0.25, 2, 17));
  reads = 0;
  writes = 0;
  readonly #member: Member;
  readonly #clients: Clients;
  readonly #diagnostic: DiagnosticCalls;
  readonly #meter: WorkMeter;
  readonly #slowMs: number;
  readonly #operations = new Map<MethodStats, Operation>();
  readonly #streams = new Set<StreamCall>();
  readonly #scratch = new Load();

  constructor(member: Member) {
    const { clock } = member.platform;
    this.#member = member;
    this.#meter = slicerOf(clock).meter;
    this.#slowMs = member.config.warningApplyDurationMs;
    this.window = new LoadWindow(clock, this.#meter);
    this.#clients = new Clients(member.auth);
    this.#diagnostic = new DiagnosticCalls(clock);
  }

  /** @param key - borrowed. */
  noteKey(call: MeteredCall, key: Uint8Array): CallProfile {
    const profile = profileOf(call);
    profile.prefix = this.prefixes.of(key);
    return profile;
  }

  noteRange(call: MeteredCall, request: RangeRequest): void {
    const profile = this.noteKey(call, request.key);
    if (call.method.type === "unary") profile.operation = rangeOperation(request, profile.prefix);
    if (call.totalReceivedBytes > smallRequestBytes) profile.admittedMs = this.#member.platform.clock.monotonic();
    if (!request.serializable) profile.readyMs = Infinity;
  }

  /** A transaction is counted under its first key. */
  noteTxn(call: MeteredCall, request: TxnRequest): void {
    const key = firstKey(request);
    if (key !== undefined) this.noteKey(call, key);
  }

  noteReadOnlyTxn(call: MeteredCall, isLinearizable: boolean, nowMs: number): void {
    const profile = profileOf(call);
    profile.operation = readOnlyTxn;
    profile.admittedMs = nowMs;
    if (isLinearizable) profile.readyMs = Infinity;
  }

  noteReadIndex(call: MeteredCall): void {
    profileOf(call).readyMs = this.#member.writeTimeline.nowMs;
  }

  /** For the callback of a proposal that responds in a later event loop iteration. */
  noteApplied(call: MeteredCall): void {
    profileOf(call).write = this.#applyingWrite();
  }

  clientOf(call: MeteredCall): Label {
    if (call.method.type !== "bidi_stream") return this.#clients.of(call);
    return (profileOf(call).client ??= this.#clients.of(call));
  }

  /** Counts what the stream transfers from now on under another prefix. */
  switchPrefix(call: StreamCall, prefix: Label): void {
    const profile = profileOf(call);
    if (profile.prefix !== noLabel) this.#collect(call);
    profile.prefix = prefix;
  }

  trackStream(call: StreamCall): void {
    this.#streams.add(call);
    call.onClose(() => this.#streams.delete(call));
  }

  *collectStreams(): Steps<void> {
    for (const call of this.#streams) {
      this.#collect(call);
      if (this.#meter.spend()) yield;
    }
  }

  /** For `GrpcServerOptions.onHandled`. */
  onHandled(call: HandledCall, code: number, tookMs: number): void {
    if (this.#diagnostic.omits(call, tookMs)) return;
    const profile = call.profile as CallProfile | undefined;
    const operation = profile?.operation ?? this.#operationOf(call.method);
    const load = this.#uncounted(call, profile);
    load.errors = isError(code, operation) ? 1 : 0;
    if (operation.isTimed) {
      load.requests = 1;
      load.timeMs = load.maxMs = tookMs;
      this.latencyMs.observe(tookMs);
      if (operation.kind === "read") this.reads++;
      else if (operation.kind === "write") this.writes++;
      if (tookMs >= overdueMs && isPrompt(call, operation)) this.overdue.add(this.#member.platform.clock.monotonic());
    }
    this.#add(call, operation, profile?.prefix ?? noLabel, load);
    if (!call.isSending && (!operation.isTimed || tookMs < this.#slowMs)) return;
    const phases = operation.isTimed ? this.#phasesOf(call, operation, code, tookMs) : noPhases;
    if (call.isSending) profileOf(call).unsent = { code, phases };
    else this.#addSlow(call, code, phases);
  }

  /** For `GrpcServerOptions.onSent`. */
  onSent(call: HandledCall, code: number, tookMs: number): void {
    const profile = call.profile as CallProfile | undefined;
    if (profile?.unsent === undefined) return;
    const { unsent, prefix, operation = this.#operationOf(call.method) } = profile;
    if (isError(code, operation) && !isError(unsent.code, operation)) {
      this.total.add(lateError);
      this.window.add(this.clientOf(call), operation.label, prefix, lateError);
    }
    if (!operation.isTimed || tookMs < this.#slowMs) return;
    const { queueMs, fsyncMs, replicationMs, applyMs } = unsent.phases;
    const sendMs = Math.max(0, tookMs - queueMs - fsyncMs - replicationMs - applyMs);
    this.#addSlow(call, code, { ...unsent.phases, sendMs });
  }

  #collect(call: StreamCall): void {
    const profile = profileOf(call);
    this.#add(call, this.#operationOf(call.method), profile.prefix, this.#uncounted(call, profile));
  }

  /** @returns the scratch object. */
  #uncounted(call: MeteredCall, profile: CallProfile | undefined): Load {
    const load = this.#scratch;
    load.errors = load.timeMs = load.maxMs = 0;
    load.requests = call.receivedMessages;
    load.receivedBytes = call.totalReceivedBytes;
    load.sentBytes = call.totalSentBytes;
    if (profile === undefined) return load;
    load.requests -= profile.countedMessages;
    load.receivedBytes -= profile.countedReceivedBytes;
    load.sentBytes -= profile.countedSentBytes;
    profile.countedMessages = call.receivedMessages;
    profile.countedReceivedBytes = call.totalReceivedBytes;
    profile.countedSentBytes = call.totalSentBytes;
    return load;
  }

  #add(call: MeteredCall, operation: Operation, prefix: Label, load: Load): void {
    if (load.requests === 0 && load.sentBytes === 0) {
      if (load.errors === 0) return;
      load.requests = 1;
    }
    this.total.add(load);
    this.window.add(this.clientOf(call), operation.label, prefix, load);
  }

  #operationOf(method: MethodStats): Operation {
    let operation = this.#operations.get(method);
    if (operation === undefined) this.#operations.set(method, (operation = operationOf(method)));
    return operation;
  }

  #phasesOf(call: HandledCall, operation: Operation, code: number, tookMs: number): Phases {
    const endMs = this.#member.platform.clock.monotonic();
    const stages = this.#stagesOf(call, operation, code, { startMs: endMs - tookMs, endMs });
    const phases = call.memoryWait === undefined ? stages : withMemoryWait(stages, call.memoryWait.totalMs(endMs));
    // A stream reads the store as fast as the client receives.
    const isStreamed = operation.kind === "read" && call.method.type !== "unary";
    return isStreamed ? { ...phases, applyMs: 0, sendMs: phases.applyMs } : phases;
  }

  #stagesOf(call: HandledCall, operation: Operation, code: number, span: Span): Phases {
    const { writeTimeline } = this.#member;
    const tookMs = span.endMs - span.startMs;
    const profile = call.profile as CallProfile | undefined;
    // A read without a profile has not reached its handler.
    if (operation.kind === "read") return readPhases(profile?.admittedMs ?? Infinity, profile?.readyMs ?? 0, span);
    if (operation.kind === "write" && code !== Code.OK && !call.wasProposed) return { ...noPhases, queueMs: tookMs };
    const write = profile?.write ?? this.#applyingWrite();
    if (write !== undefined) return writePhases(writeTimeline, write, span);
    if (operation.kind === "write" && unknownOutcomes.includes(code)) return failedWritePhases(writeTimeline, span);
    return code === Code.OK ? { ...noPhases, applyMs: tookMs } : { ...noPhases, queueMs: tookMs };
  }

  #applyingWrite(): AppliedWrite | undefined {
    const { writeTimeline, raft } = this.#member;
    return writeTimeline.isApplying ? { sequence: writeTimeline.settling, index: raft.appliedIndex + 1 } : undefined;
  }

  #addSlow(call: HandledCall, code: number, phases: Phases): void {
    const { prefix, operation = this.#operationOf(call.method) } = profileOf(call);
    const { totalReceivedBytes: receivedBytes, totalSentBytes: sentBytes } = call;
    const [at, client] = [this.#member.platform.clock.now(), this.clientOf(call)];
    this.slowCalls.add({ at, client, method: operation.label, prefix, code, receivedBytes, sentBytes, phases });
  }
}

/** Cancelling is how a client ends a watch. */
function isError(code: number, { isTimed }: Operation): boolean {
  return code !== Code.OK && (code !== Code.Canceled || isTimed);
}

/** A compaction takes long by design, and a stream as long as its client takes to read. */
function isPrompt({ method }: HandledCall, { kind }: Operation): boolean {
  return kind !== "other" && method.method !== "Compact" && method.method !== "RangeStream";
}

function profileOf(call: MeteredCall): CallProfile {
  return (call.profile ??= new CallProfile()) as CallProfile;
}

function firstKey({ compare, success, failure }: TxnRequest): Uint8Array | undefined {
  if (compare.length > 0) return compare[0].key;
  const op = success.at(0) ?? failure.at(0);
  switch (op?.kind) {
    case "range":
      return op.range.key;
    case "put":
      return op.put.key;
    case "deleteRange":
      return op.deleteRange.key;
    default:
      return undefined;
  }
}
