/**
 * A client's watches on one stream. If the stream is lost, each watch resumes after its last delivered event, so every
 * event is delivered once and in order.
 */
import { Code, reasons, statusText } from "../../wire/errors.ts";
import { WatchResponse, type WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { ClientError } from "../client-error.ts";
import type { Fields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { type StreamWatch, WatchStream } from "./watch-stream.ts";

/** Receives events, progress notifications, and finally the response that cancelled the watch. */
export interface WatchHandlers {
  response(response: WatchResponse): void;
  /** Called exactly once. `error` is set, with clientv3's message, if the server rejected or ended the watch. */
  closed(error: ClientError | undefined): void;
}

/** A pending or active watch. */
export interface Watch {
  cancel(): void;
}

export interface WatchesOptions {
  /** Watches end if their member has no leader. Default: they resume on another member or after the election. */
  readonly endsWithoutLeader?: boolean;
}

export class Watches {
  readonly #stream: WatchStream;
  readonly #entries = new Set<Entry>();
  #isClosed = false;

  constructor(client: Client, { endsWithoutLeader = false }: WatchesOptions = {}) {
    this.#stream = new WatchStream({
      clock: client.channel.clock,
      open: () => client.open(methods.watch, { requireLeader: true }),
      endsWithoutLeader,
      isStaleToken: (reason) =>
        reason === oldRevision || (client.hasCredentials && [noToken, unknownToken].includes(reason)),
      progress: (response) => {
        for (const entry of this.#entries) if (entry.isCreated) entry.response(response);
      },
    });
  }

  /** @param request - a `startRevision` of 0 starts after the current revision. */
  watch(request: Fields<WatchCreateRequest>, handlers: WatchHandlers): Watch {
    if (this.#isClosed) {
      handlers.closed(undefined);
      return { cancel: () => undefined };
    }
    const entry = new Entry(request, handlers, () => this.#entries.delete(entry));
    this.#entries.add(entry);
    this.#stream.add(entry);
    return {
      cancel: () => {
        if (!this.#entries.delete(entry)) return;
        this.#stream.cancel(entry);
        handlers.closed(undefined);
      },
    };
  }

  /** Requests a progress notification for all watches, once the pending ones are created. */
  async requestProgress(): Promise<void> {
    this.#stream.requestProgress();
  }

  /** Closes the stream. The watches receive no further callbacks. */
  close(): void {
    this.#isClosed = true;
    this.#entries.clear();
    this.#stream.close();
  }
}

class Entry implements StreamWatch {
  readonly #request: Fields<WatchCreateRequest>;
  readonly #handlers: WatchHandlers;
  readonly #onEnd: () => void;
  /** The revision at which to resume after a lost stream; 0 until the server has reported the start revision. */
  #nextRevision: bigint;
  isCreated = false;

  constructor(request: Fields<WatchCreateRequest>, handlers: WatchHandlers, onEnd: () => void) {
    this.#request = request;
    this.#handlers = handlers;
    this.#onEnd = onEnd;
    this.#nextRevision = request.startRevision ?? 0n;
  }

  get request(): Fields<WatchCreateRequest> {
    return { ...this.#request, startRevision: this.#nextRevision };
  }

  response(response: WatchResponse): void {
    if (response.canceled) {
      this.#end({ ...response, created: false }, cancelError(response));
      return;
    }
    const current = (response.header?.revision ?? 0n) + 1n;
    const last = response.events.at(-1)?.kv?.modRevision;
    if (last !== undefined) this.#nextRevision = last + 1n;
    // A `created` response does not imply that the events since the start revision have been delivered.
    else if (response.created ? this.#nextRevision === 0n : current > this.#nextRevision) this.#nextRevision = current;
    this.isCreated = true;
    if (!response.created) this.#handlers.response(response);
  }

  failed(error: ClientError): void {
    this.#end({ ...WatchResponse.create(), canceled: true }, error);
  }

  #end(last: WatchResponse, error: ClientError): void {
    this.#onEnd();
    this.#handlers.response(last);
    this.#handlers.closed(error);
  }
}

/** The cancel reasons with which a member rejects a watch because of its stream's token. */
const [oldRevision, noToken, unknownToken] = [reasons.authOldRevision, reasons.userEmpty, reasons.invalidAuthToken].map(
  ({ code, message }) => statusText(code, message),
);

function cancelError(response: WatchResponse): ClientError {
  const compacted = "etcdserver: mvcc: required revision has been compacted";
  const text = response.compactRevision !== 0n ? compacted : response.cancelReason;
  return new ClientError(Code.FailedPrecondition, text, text);
}
