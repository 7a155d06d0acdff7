/** A gRPC client on node:http2, which shares no limit with the server. It never retries, and reads only on demand. */
import { once } from "node:events";
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from "node:http2";
import type { Socket } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import { type Method, methods } from "../../../src/client/methods.ts";
import { message } from "../../support/raw-http2.ts";

/** From version 1.71, nghttp2 ends a session that has more than 5,000 unsent frames other than DATA. */
const queuedHeadersMax = 1_000;

export class PlainClient {
  readonly session: ClientHttp2Session;
  /** The default of gRPC libraries. */
  receiveBytesMax = 4 << 20;
  closeReason = "";

  constructor(socket: Socket, windowBytes: number) {
    this.session = connect("http://localhost", {
      createConnection: () => socket,
      maxSessionMemory: 4000,
      maxSendHeaderBlockLength: 16 << 20,
      settings: { initialWindowSize: windowBytes },
    });
    this.session.on("connect", () => this.session.destroyed || this.session.setLocalWindowSize(1 << 30));
    this.session.on("goaway", (_code, _last, debug) => (this.closeReason = String(debug)));
    this.session.on("error", () => undefined);
  }

  open<Request, Response>(method: Method<Request, Response>, metadata = {}): PlainCall<Request, Response> {
    if (this.session.closed || this.session.destroyed) throw new Error(`connection closed ${this.closeReason}`);
    const headers = { ":method": "POST", ":path": method.path, "content-type": "application/grpc", te: "trailers" };
    return new PlainCall(this, method, this.session.request({ ...headers, ...metadata }));
  }

  /** For thousands of concurrent calls. No request is sent yet, so the server cannot finish one before the last is open. */
  async openMany<Request, Response>(
    method: Method<Request, Response>,
    count: number,
  ): Promise<PlainCall<Request, Response>[]> {
    if (this.session.connecting) await once(this.session, "connect");
    const calls = [];
    while (calls.length < count) {
      if ((this.session.state.outboundQueueSize ?? 0) < queuedHeadersMax) calls.push(this.open(method));
      else await nextIteration();
    }
    return calls;
  }

  async call<Request, Response>(method: Method<Request, Response>, fields: object, metadata = {}): Promise<Response> {
    return this.open(method, metadata).finish(fields);
  }

  /** @returns the revision. */
  async put(key: string, valueBytes: number): Promise<bigint> {
    const { header } = await this.call(methods.put, { key: Buffer.from(key), value: Buffer.alloc(valueBytes) });
    return header!.revision;
  }
}

class PlainCall<Request, Response> {
  readonly stream: ClientHttp2Stream;
  /** Throws unless the status is OK. */
  readonly responses: AsyncGenerator<Response, void>;
  readonly #method: Method<Request, Response>;
  #headers: IncomingHttpHeaders = {};

  constructor(client: PlainClient, method: Method<Request, Response>, stream: ClientHttp2Stream) {
    this.#method = method;
    this.stream = stream.on("error", () => undefined);
    for (const event of ["response", "trailers"])
      stream.on(event, (headers: IncomingHttpHeaders) => (this.#headers = headers));
    this.responses = this.#read(client);
  }

  send(requests: readonly object[]): this {
    const { request } = this.#method;
    this.stream.write(
      Buffer.concat(requests.map((fields) => message(request.encode(request.fromPartial(fields as never)).finish()))),
    );
    return this;
  }

  /** Sends the only request, and waits for its response and the status. */
  async finish(fields: object): Promise<Response> {
    this.send([fields]).stream.end();
    const response = await this.next();
    await this.responses.next();
    return response;
  }

  async next(): Promise<Response> {
    const next = await this.responses.next();
    if (next.done === true) throw new Error("a response is missing");
    return next.value;
  }

  async *#read(client: PlainClient): AsyncGenerator<Response, void> {
    let parts: Buffer[] = [];
    let [size, needed] = [0, 5];
    for await (const chunk of this.#chunks()) {
      parts.push(chunk);
      size += chunk.length;
      if (size < needed) continue;
      let bytes = Buffer.concat(parts);
      while (bytes.length >= (needed = bytes.length < 5 ? 5 : 5 + bytes.readUInt32BE(1))) {
        if (needed - 5 > client.receiveBytesMax) throw new Error(`a response of ${needed - 5} bytes is too large`);
        yield this.#method.response.decode(bytes.subarray(5, needed));
        bytes = bytes.subarray(needed);
      }
      [parts, size] = [[bytes], bytes.length];
    }
    const { "grpc-status": status, "grpc-message": text } = this.#headers;
    if (this.stream.rstCode === constants.NGHTTP2_REFUSED_STREAM) throw new Error("REFUSED_STREAM");
    if (status === undefined)
      throw new Error(`connection closed ${client.closeReason}, or reset ${this.stream.rstCode}`);
    if (status !== "0") throw new Error(decodeURIComponent(String(text)));
  }

  async *#chunks(): AsyncGenerator<Buffer, void> {
    try {
      yield* this.stream as AsyncIterable<Buffer>;
    } catch {
      // The status, or its absence, describes the failure.
    }
  }
}
