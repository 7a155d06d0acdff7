/** A streaming call of the gRPC client, as promises and an async iterable. */
import { Code } from "../wire/errors.ts";
import type { ClientCall, ClientCallEvents } from "./client-call.ts";
import { GrpcError } from "./status.ts";

/**
 * A bidirectional or server-streaming call. Iterating yields the responses, and throws `GrpcError` unless the status is
 * OK.
 */
export interface ClientStream extends AsyncIterable<Uint8Array> {
  /**
   * Queues one message and resolves when flow control has let it be sent. Rejects with `GrpcError` if the call has
   * ended.
   */
  send(message: Uint8Array): Promise<void>;
  /** Ends the request stream. As in grpc-go, the server starts a server-streaming call only after this. */
  halfClose(): void;
  /** Cancels the call with RST_STREAM CANCEL. The iteration throws a `GrpcError` with code Canceled. */
  cancel(): void;
  /** Called with each change in the number of received bytes that the iteration has not yet consumed. */
  onBacklog?: (change: number) => void;
}

interface Waiter<T> {
  resolve(value: T): void;
  reject(error: GrpcError): void;
}

/** The caller's end of a streaming call. */
export class CallStream implements ClientStream, ClientCallEvents {
  onBacklog?: (change: number) => void;
  readonly #checkSize: (size: number) => GrpcError | undefined;
  #call: ClientCall | undefined = undefined;
  /** Messages sent while the call was waiting for the server's stream limit. */
  readonly #pendingMessages: Uint8Array[] = [];
  #halfClosed = false;
  readonly #received: Uint8Array[] = [];
  #ended = false;
  #error: GrpcError | undefined = undefined;
  #reader: Waiter<IteratorResult<Uint8Array>> | undefined = undefined;
  #senders: Waiter<void>[] = [];

  constructor(check: (size: number) => GrpcError | undefined) {
    this.#checkSize = check;
  }

  attach(call: ClientCall): void {
    this.#call = call;
    if (this.#ended) {
      // Canceled while it waited for the server's stream limit.
      this.cancel();
      return;
    }
    for (const message of this.#pendingMessages) call.send(message, false);
    this.#pendingMessages.length = 0;
    if (this.#halfClosed) call.halfClose();
    if (this.#reader !== undefined) call.awaitMessage();
    if (call.queuedBytes === 0) this.drained();
  }

  send(message: Uint8Array): Promise<void> {
    const tooLarge = this.#checkSize(message.length);
    if (tooLarge !== undefined) return Promise.reject(tooLarge);
    if (this.#ended || this.#halfClosed) {
      return Promise.reject(this.#error ?? new GrpcError(Code.Internal, "SendMsg called after the end of the stream"));
    }
    if (this.#call === undefined) this.#pendingMessages.push(message);
    else this.#call.send(message, false);
    if (this.#call?.queuedBytes === 0) return Promise.resolve();
    return new Promise((resolve, reject) => this.#senders.push({ resolve, reject }));
  }

  halfClose(): void {
    if (this.#halfClosed) return;
    this.#halfClosed = true;
    this.#call?.halfClose();
  }

  cancel(): void {
    const error = new GrpcError(Code.Canceled, "context canceled");
    if (this.#call === undefined) this.ended(error);
    else this.#call.abort(error);
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return {
      next: () => this.#next(),
      return: () => {
        this.cancel();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  #next(): Promise<IteratorResult<Uint8Array>> {
    const message = this.#received.shift();
    if (message !== undefined) {
      this.#call?.release(message.length);
      this.onBacklog?.(-message.length);
      return Promise.resolve({ done: false, value: message });
    }
    if (this.#error !== undefined) return Promise.reject(this.#error);
    if (this.#ended) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject };
      this.#call?.awaitMessage();
    });
  }

  message(message: Uint8Array): void {
    const reader = this.#reader;
    if (reader === undefined) {
      this.#received.push(message);
      this.onBacklog?.(message.length);
      return;
    }
    this.#reader = undefined;
    this.#call?.release(message.length);
    reader.resolve({ done: false, value: message });
  }

  ended(error: GrpcError | undefined): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#error = error;
    const reader = this.#reader;
    this.#reader = undefined;
    if (error === undefined) reader?.resolve({ done: true, value: undefined });
    else reader?.reject(error);
    const sendError = error ?? new GrpcError(Code.Internal, "the call ended before the message was sent");
    for (const sender of this.#senders) sender.reject(sendError);
    this.#senders = [];
  }

  drained(): void {
    const senders = this.#senders;
    this.#senders = [];
    for (const sender of senders) sender.resolve();
  }
}
