/**
 * gRPC's transparent retry: a call that is reported as not processed is sent again on the next usable connection. Such a failure
 * always retires its connection, so the wait for the next connection paces the attempts and enforces the caller's deadline.
 *
 * HAProxy in HTTP/2 mode also sends REFUSED_STREAM for a request that it has forwarded. A write is then repeated, as by grpc-go,
 * unless the link has `distrustsRefusals`.
 */
import type { CallOptions, ClientStream, GrpcClient } from "../grpc/client.ts";
import { GrpcError } from "../grpc/status.ts";
import { Code } from "../wire/errors.ts";

/** A stream that sends more than this before its first response is not resent. */
const keptBytesMax = 256 * 1024;

/** Both functions are called for each attempt. */
export interface CallSource {
  /** @throws {GrpcError} when the caller's deadline passes first. */
  connection(): Promise<GrpcClient>;
  options(): CallOptions;
}

/** @throws {GrpcError} */
export async function callUnary(source: CallSource, path: string, request: Uint8Array): Promise<Uint8Array> {
  for (;;) {
    const connection = await source.connection();
    try {
      return await connection.unary(path, request, source.options());
    } catch (error) {
      if (!isUnsent(error)) throw error;
    }
  }
}

/** Resolves when the stream has a connection. @throws {GrpcError} */
export async function openStream(source: CallSource, path: string): Promise<ClientStream> {
  const open = async (): Promise<ClientStream> => (await source.connection()).stream(path, source.options());
  return new ResentStream(await open(), open);
}

function isUnsent(error: unknown): boolean {
  return error instanceof GrpcError && error.isUnsent;
}

class ResentStream implements ClientStream {
  onBacklog?: (change: number) => void;
  readonly #open: () => Promise<ClientStream>;
  #stream: ClientStream;
  #responses: AsyncIterator<Uint8Array>;
  /** The messages sent so far. Undefined once the stream cannot be resent. */
  #kept: Uint8Array[] | undefined = [];
  #keptBytes = 0;
  #isHalfClosed = false;
  /** Shared by the reader and the senders, which all see the same failure. */
  #replacement: Promise<void> | undefined;
  #interrupt: (() => void) | undefined;

  constructor(first: ClientStream, open: () => Promise<ClientStream>) {
    this.#open = open;
    this.#stream = first;
    this.#responses = this.#read(first);
  }

  async send(message: Uint8Array): Promise<void> {
    this.#keptBytes += message.length;
    if (this.#keptBytes > keptBytesMax) this.#kept = undefined;
    this.#kept?.push(message);
    const stream = this.#stream;
    try {
      await stream.send(message);
    } catch (error) {
      await this.#replace(stream, error);
    }
  }

  halfClose(): void {
    this.#isHalfClosed = true;
    this.#stream.halfClose();
  }

  cancel(): void {
    this.#kept = undefined;
    this.#stream.cancel();
    this.#interrupt?.();
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return {
      next: () => (this.#kept === undefined ? this.#responses.next() : this.#firstResponse()),
      return: () => {
        this.cancel();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  async #firstResponse(): Promise<IteratorResult<Uint8Array>> {
    for (;;) {
      const stream = this.#stream;
      try {
        const response = await this.#responses.next();
        this.#kept = undefined;
        return response;
      } catch (error) {
        await this.#replace(stream, error);
      }
    }
  }

  /** Resolves when another stream has replaced `failed`. @throws `error` if the server may have processed the stream. */
  async #replace(failed: ClientStream, error: unknown): Promise<void> {
    if (!isUnsent(error)) throw error;
    if (failed !== this.#stream) return;
    if (this.#replacement === undefined && this.#kept === undefined) throw error;
    await (this.#replacement ??= new Promise((resolve, reject) => {
      this.#interrupt = () => reject(new GrpcError(Code.Canceled, "context canceled"));
      this.#resend(error).then(resolve, reject);
    }));
  }

  async #resend(refusal: unknown): Promise<void> {
    const stream = await this.#open();
    if (this.#kept === undefined) {
      stream.cancel();
      throw refusal;
    }
    this.#stream = stream;
    this.#responses = this.#read(stream);
    this.#replacement = undefined;
    // The reader gets the same failure.
    for (const message of this.#kept) stream.send(message).catch(() => undefined);
    if (this.#isHalfClosed) stream.halfClose();
  }

  #read(stream: ClientStream): AsyncIterator<Uint8Array> {
    stream.onBacklog = (change) => this.onBacklog?.(change);
    return stream[Symbol.asyncIterator]();
  }
}
