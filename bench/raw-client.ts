/** A minimal gRPC client for load generators: raw HTTP/2 streams, pre-encoded requests, and undecoded responses. */
import { prefixSize, writePrefix } from "../src/grpc/message-reader.ts";
import { Http2Client, PreparedHeaders } from "../src/http2/client.ts";
import { FieldKind } from "../src/http2/header-field.ts";
import { readUint32 } from "../src/http2/frame.ts";
import type { HeaderList } from "../src/http2/hpack-decoder.ts";
import { Http2Stream } from "../src/http2/stream.ts";
import { NodeClock } from "../src/platform/node/clock.ts";
import { createStderrLogger } from "../src/platform/node/stderr-logger.ts";
import { NodeNetwork } from "../src/platform/node/network.ts";
import { revisionOf } from "./requests.ts";
import type { TlsFiles } from "./servers.ts";

export const clock = new NodeClock();
const network = new NodeNetwork();
const log = createStderrLogger("error");

/** `size` covers all messages of the response with their length prefixes. */
export type ResponseCallback = (size: number) => void;

export type FailureCallback = (status: string) => void;

export class RawClient {
  readonly #client: Http2Client;
  readonly #authority: string;
  readonly #headers = new Map<string, PreparedHeaders>();

  private constructor(client: Http2Client, authority: string) {
    this.#client = client;
    this.#authority = authority;
  }

  /** @param files - the certificate of both sides, when the server uses TLS. */
  static async connect(port: number, files?: TlsFiles): Promise<RawClient> {
    const identity = files && { caFile: files.ca ?? files.cert, certFile: files.cert, keyFile: files.key };
    const tls = identity && { ...identity, serverName: "127.0.0.1", verifiesServer: true, alpn: ["h2"], log };
    const connection = await network.connect({ host: "127.0.0.1", port }, { tls });
    return new RawClient(new Http2Client(connection, { clock }), `127.0.0.1:${port}`);
  }

  /** @param failed - receives the status of a failed call. Without it, a failure ends this process. */
  unary(path: string, request: Uint8Array, onResponse: ResponseCallback, failed?: FailureCallback): void {
    const stream = new RawStream(this.#client, onResponse);
    stream.failed = failed;
    this.#client.sendRequest(stream, this.#prepared(path), false);
    stream.sendMessage(request, true);
  }

  /** A small write. Only the revision is read from the response, in place. */
  write(path: string, request: Uint8Array, onResponse: (revision: number) => void): void {
    const stream = new WriteStream(this.#client, onResponse);
    this.#client.sendRequest(stream, this.#prepared(path), false);
    stream.sendMessage(request, true);
  }

  /** A stream whose messages are not decoded: `onMessage` is called once for each. */
  stream(path: string, onMessage: () => void): CountedStream {
    const stream = new CountedStream(this.#client, onMessage);
    this.#client.sendRequest(stream, this.#prepared(path), false);
    return stream;
  }

  close(): void {
    this.#client.session.destroy();
  }

  #prepared(path: string): PreparedHeaders {
    let headers = this.#headers.get(path);
    if (headers === undefined) {
      headers = new PreparedHeaders([
        [":method", "POST"],
        [":scheme", "http"],
        [":path", path],
        [":authority", this.#authority],
        ["content-type", "application/grpc"],
        ["user-agent", "quorate-bench"],
        ["te", "trailers"],
      ]);
      this.#headers.set(path, headers);
    }
    return headers;
  }
}

abstract class SendingStream extends Http2Stream {
  failed: FailureCallback | undefined;
  #endsWithQueue = false;

  constructor(client: Http2Client) {
    super(client.session, client.session.nextStreamId(), false);
  }

  /** @param message - belongs to the stream until it is sent. */
  sendMessage(message: Uint8Array, last: boolean): void {
    const { session } = this;
    if (!session.canSendNow(this, prefixSize + message.length)) return this.#queue(message, last);
    session.beginData(this, prefixSize + message.length, last);
    const { output } = session;
    const at = writePrefix(output.bytes, output.position, message.length);
    output.bytes.set(message, at);
    output.position = at + message.length;
  }

  /** Queues a message that exceeds the frame size or the flow-control window. */
  #queue(message: Uint8Array, last: boolean): void {
    const prefix = new Uint8Array(prefixSize);
    writePrefix(prefix, 0, message.length);
    this.#endsWithQueue = last;
    this.session.enqueue(this, prefix);
    this.session.enqueue(this, message);
    this.session.pumpStream(this);
  }

  onHeaders(list: HeaderList, end: boolean): void {
    if (!end) return;
    for (let index = 0; index < list.count; index++) {
      const field = list.fields[index];
      if (field.kind !== FieldKind.grpcStatus || field.value === "0") continue;
      if (this.failed === undefined) throw new Error(`call failed: status ${field.value}`);
      return this.failed(field.value);
    }
    this.ended();
  }

  onAborted(end: string): void {
    throw new Error(`call ended: ${end}`);
  }

  onQueueEmpty(): void {
    if (this.#endsWithQueue) this.session.endStream(this);
  }

  /** Called when the call ends with status OK. */
  protected abstract ended(): void;
}

class RawStream extends SendingStream {
  readonly #onResponse: ResponseCallback;
  #size = 0;

  constructor(client: Http2Client, onResponse: ResponseCallback) {
    super(client);
    this.#onResponse = onResponse;
  }

  onData(_bytes: Uint8Array, start: number, end: number): void {
    this.session.consumed(this, end - start);
    this.#size += end - start;
  }

  protected ended(): void {
    this.#onResponse(this.#size);
  }
}

/** The response is so small that its header, with the revision, arrives in one frame. */
class WriteStream extends SendingStream {
  readonly #onResponse: (revision: number) => void;
  #revision = 0;
  #size = 0;

  constructor(client: Http2Client, onResponse: (revision: number) => void) {
    super(client);
    this.#onResponse = onResponse;
  }

  onData(bytes: Uint8Array, start: number, end: number): void {
    this.session.consumed(this, end - start);
    const message = start + Math.max(0, prefixSize - this.#size);
    this.#size += end - start;
    if (this.#revision === 0 && message < end) this.#revision = revisionOf(bytes, message);
  }

  protected ended(): void {
    this.#onResponse(this.#revision);
  }
}

/** Counts messages in place, without a view or a copy, so that the load generator is not the bottleneck. */
export class CountedStream extends SendingStream {
  readonly #onMessage: () => void;
  /** For the current message: the bytes still to come, and the bytes of its length prefix received so far. */
  #remainingBytes = 0;
  #prefixBytes = 0;
  #length = 0;

  constructor(client: Http2Client, onMessage: () => void) {
    super(client);
    this.#onMessage = onMessage;
  }

  onData(bytes: Uint8Array, start: number, end: number): void {
    this.session.consumed(this, end - start);
    const size = end - start - prefixSize;
    // Usually one whole message.
    const isAtBoundary = this.#remainingBytes === 0 && this.#prefixBytes === 0;
    if (isAtBoundary && size >= 0 && readUint32(bytes, start + 1) === size) this.#onMessage();
    else this.#count(bytes, start, end);
  }

  #count(bytes: Uint8Array, start: number, end: number): void {
    let position = start;
    while (position < end) {
      if (this.#prefixBytes < prefixSize) {
        // The first byte is the compression flag, which is 0.
        this.#length = this.#length * 256 + bytes[position++];
        if (++this.#prefixBytes < prefixSize) continue;
        this.#remainingBytes = this.#length;
        this.#length = 0;
      }
      const take = Math.min(this.#remainingBytes, end - position);
      this.#remainingBytes -= take;
      position += take;
      if (this.#remainingBytes > 0) return;
      this.#prefixBytes = 0;
      this.#onMessage();
    }
  }

  protected ended(): void {
    // No caller waits for the end of this stream.
  }
}
