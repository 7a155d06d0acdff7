/**
 * Watches of one client on one stream. When the stream is lost they go on behind the last event that was delivered, so that a
 * watcher sees every event once and in order.
 */
import { Code, reasons, statusText } from "../../wire/errors.ts";
import { WatchResponse, type WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { StreamOpener } from "./client.ts";
import { ClientError } from "../client-error.ts";
import type { Fields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { type StreamWatch, WatchStream } from "./watch-stream.ts";

/** What a watch is given: events, progress notifications and, last, the response that cancelled it. */
export interface WatchHandlers {
  response(response: WatchResponse): void;
  /** Exactly once. `error` when the server refused or ended the watch, with the text that Go's client prints. */
  closed(error: ClientError | undefined): void;
}

/** A watch that is asked for or running. */
export interface Watch {
  cancel(): void;
}

export interface WatchesOptions {
  /** Watches end when their member has no leader. Default: they go on at another member, or when there is a leader again. */
  readonly endsWithoutLeader?: boolean;
}

export class Watches {
  readonly #stream: WatchStream;
  readonly #entries = new Set<Entry>();
  #isClosed = false;

  constructor(client: StreamOpener, { endsWithoutLeader = false }: WatchesOptions = {}) {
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

  /** @param request - `startRevision` 0 = from now on. */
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

  /** Asks the server to tell all watches how far it is, once those asked for before are running. */
  async requestProgress(): Promise<void> {
    this.#stream.requestProgress();
  }

  /** Nothing is told to any watch any more. */
  close(): void {
    this.#isClosed = true;
    this.#entries.clear();
    this.#stream.close();
  }
}

class Entry implements StreamWatch {
  readonly #request: Fields<WatchCreateRequest>;
  readonly #handlers: WatchHandlers;
  readonly #over: () => void;
  /** Where the watch goes on after a lost stream; 0 until the server has said where it began. */
  #nextRevision: bigint;
  isCreated = false;

  constructor(request: Fields<WatchCreateRequest>, handlers: WatchHandlers, over: () => void) {
    this.#request = request;
    this.#handlers = handlers;
    this.#over = over;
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
    // The answer to a creation tells nothing of events between where the watch begins and now.
    else if (response.created ? this.#nextRevision === 0n : current > this.#nextRevision) this.#nextRevision = current;
    this.isCreated = true;
    if (!response.created) this.#handlers.response(response);
  }

  failed(error: ClientError): void {
    this.#end({ ...WatchResponse.create(), canceled: true }, error);
  }

  #end(last: WatchResponse, error: ClientError): void {
    this.#over();
    this.#handlers.response(last);
    this.#handlers.closed(error);
  }
}

/** How a member words a refusal of a watch for the token of its stream. */
const [oldRevision, noToken, unknownToken] = [reasons.authOldRevision, reasons.userEmpty, reasons.invalidAuthToken].map(
  ({ code, message }) => statusText(code, message),
);

function cancelError(response: WatchResponse): ClientError {
  const compacted = "etcdserver: mvcc: required revision has been compacted";
  const text = response.compactRevision !== 0n ? compacted : response.cancelReason;
  return new ClientError(Code.FailedPrecondition, text, text);
}
