/**
 * A client that executes requests over etcd's API and records their call time, return time and outcome. It works with
 * any {@link Client}, on the virtual network or on real sockets.
 */
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import type { Watch, Watches } from "../../src/client/tools/watches.ts";
import type { WatchRequest, WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { KeyRange, Operation, Outcome, Request, Result, WatchMessage, WatchRecord } from "./history.ts";
import {
  fromDelete,
  fromPut,
  fromRange,
  fromTxn,
  outcomeOfError,
  toBytes,
  toPutMessage,
  toRangeMessage,
  toTxnMessage,
  toWatchMessage,
} from "./messages.ts";

/** The client would retry these methods, and the error of a retry reveals nothing about the first attempt. */
const grantOnce = { ...methods.leaseGrant, repeatable: false };
const revokeOnce = { ...methods.leaseRevoke, repeatable: false };

/** The history that all clients of a run append to. */
export class Recording {
  readonly operations: Operation[] = [];
  readonly watches: WatchRecord[] = [];
  /** Called when an operation completes; used for tracing. */
  onOperation: ((operation: Operation) => void) | undefined;
  onWatchMessage: ((watch: WatchRecord, message: WatchMessage) => void) | undefined;
}

export interface RecorderOptions {
  readonly id: number;
  readonly client: Client;
  readonly recording: Recording;
  /** Milliseconds, the same clock for all clients of a recording. */
  readonly now: () => number;
  readonly timeoutMs: number;
}

export class RecordingClient {
  readonly id: number;
  readonly client: Client;
  readonly #options: RecorderOptions;

  constructor(options: RecorderOptions) {
    this.id = options.id;
    this.client = options.client;
    this.#options = options;
  }

  /** Executes and records `request`. Never rejects: an error becomes the outcome. @see Operation.pipeline */
  async perform(request: Request, pipeline?: number): Promise<Outcome> {
    const { now, recording } = this.#options;
    const call = now();
    const pending: { -readonly [Name in keyof Operation]: Operation[Name] } = {
      client: this.id,
      request,
      call,
      return: null,
      outcome: { kind: "unknown", message: "no response before the run ended" },
      endpoint: this.client.endpoints[0],
      pipeline,
    };
    // Recorded immediately, because the run may end before the response.
    recording.operations.push(pending);
    try {
      pending.outcome = { kind: "ok", result: await this.#execute(request) };
    } catch (error) {
      pending.outcome = outcomeOfError(error);
    }
    if (pending.outcome.kind !== "unknown") pending.return = now();
    recording.onOperation?.(pending);
    return pending.outcome;
  }

  async #execute(request: Request): Promise<Result> {
    const { client } = this;
    const options = { timeoutMs: this.#options.timeoutMs };
    switch (request.kind) {
      case "range":
        return fromRange(await client.call(methods.range, toRangeMessage(request), options));
      case "put":
        return fromPut(await client.call(methods.put, toPutMessage(request), options));
      case "delete": {
        const fields = { key: toBytes(request.key), rangeEnd: toBytes(request.end ?? "") };
        return fromDelete(await client.call(methods.deleteRange, fields, options));
      }
      case "txn":
        return fromTxn(await client.call(methods.txn, toTxnMessage(request), options));
      case "compact":
        await client.call(methods.compact, { revision: BigInt(request.revision), physical: false }, options);
        return { kind: "compact", revision: 0 };
      case "leaseGrant":
        await client.call(grantOnce, { ID: BigInt(request.lease), TTL: BigInt(request.ttlSeconds) }, options);
        return { kind: "leaseGrant", revision: 0 };
      case "leaseRevoke":
        await client.call(revokeOnce, { ID: BigInt(request.lease) }, options);
        return { kind: "leaseRevoke", revision: 0 };
      case "leaseKeepAlive":
        return { kind: "leaseKeepAlive", revision: 0, ttlSeconds: await this.#keepAlive(BigInt(request.lease)) };
    }
  }

  async #keepAlive(id: bigint): Promise<number> {
    const stream = await this.client.open(methods.leaseKeepAlive, { timeoutMs: this.#options.timeoutMs });
    await stream.send({ ID: id });
    stream.halfClose();
    for await (const { TTL } of stream) return Number(TTL);
    throw new Error("the stream ended without a response");
  }

  /**
   * Opens a watch on its own stream, and records its messages until the stream ends for any reason. The returned record
   * grows as messages arrive.
   */
  watch(range: KeyRange, options: WatchOptions): RunningWatch {
    const { record, add } = this.#watchRecord(range, options);
    const controller = new AbortController();
    let requestProgress = (): void => undefined;
    const read = async (): Promise<void> => {
      const stream = await this.client.open(methods.watch, { signal: controller.signal, requireLeader: true });
      const send = (fields: Partial<WatchRequest>): void => void stream.send(fields).catch(() => undefined);
      send({
        createRequest: {
          key: toBytes(range.key),
          rangeEnd: toBytes(range.end ?? ""),
          startRevision: BigInt(options.startRevision),
          prevKv: options.withPrevious === true,
          progressNotify: true,
          filters: [],
          watchId: 0n,
          fragment: false,
        },
      });
      requestProgress = () => send({ progressRequest: {} });
      for await (const response of stream) {
        const { kind } = add(response);
        if (kind === "cancelled" || (kind === "events" && options.endsAfterEvents === true)) return controller.abort();
      }
    };
    return {
      record,
      cancel: () => controller.abort(),
      requestProgress: () => requestProgress(),
      ended: read().catch(() => undefined),
    };
  }

  /** Records a watch of the client library, which resumes after a lost stream. `options.startRevision` must not be 0. */
  watchWith(watcher: Watches, range: KeyRange, options: WatchOptions): Watch {
    const { add } = this.#watchRecord(range, { ...options, isResumed: true });
    const request = {
      key: toBytes(range.key),
      rangeEnd: toBytes(range.end ?? ""),
      startRevision: BigInt(options.startRevision),
    };
    return watcher.watch(request, { response: add, closed: () => undefined });
  }

  #watchRecord(range: KeyRange, options: WatchOptions & Pick<WatchRecord, "isResumed">) {
    const { now, recording } = this.#options;
    const messages: WatchMessage[] = [];
    const record: WatchRecord = {
      client: this.id,
      ...range,
      ...options,
      call: now(),
      messages,
      endpoint: this.client.endpoints[0],
    };
    recording.watches.push(record);
    const add = (response: WatchResponse): WatchMessage => {
      const message = toWatchMessage(response, now());
      messages.push(message);
      recording.onWatchMessage?.(record, message);
      return message;
    };
    return { record, add };
  }
}

/** A `startRevision` of 0 starts after the current revision. */
interface WatchOptions {
  readonly watcher: number;
  readonly startRevision: number;
  readonly withPrevious?: boolean;
  /** The stream is lost after its first response with events. */
  readonly endsAfterEvents?: boolean;
}

export interface RunningWatch {
  readonly record: WatchRecord;
  cancel(): void;
  requestProgress(): void;
  /** Resolves when the stream has ended. */
  readonly ended: Promise<void>;
}

/**
 * The revision at which an ended watch resumes: after its last event or bookmark, as in Go's client.
 *
 * @param usesHeader - after the header's revision instead of the last event's, as in many other clients.
 */
export function resumeRevision(record: WatchRecord, usesHeader = false): number {
  let next = record.startRevision;
  for (const message of record.messages) {
    if (message.kind === "created" && next === 0) next = message.revision + 1;
    else if (message.kind === "progress") next = Math.max(next, message.revision + 1);
    else if (message.kind === "events" && usesHeader) next = message.revision + 1;
    else if (message.kind === "events") next = (message.events.at(-1)?.modRevision ?? next - 1) + 1;
    else if (message.kind === "cancelled" && message.compactRevision > 0) next = message.compactRevision;
  }
  return next;
}
