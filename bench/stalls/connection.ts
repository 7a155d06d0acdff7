/** A gRPC connection that decodes a response only on request, so that large responses cost the benchmark little CPU. */
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import type { Method } from "../../src/client/methods.ts";
import { MessageReader, prefixSize, writePrefix } from "../../src/grpc/message-reader.ts";
import type { DeepPartial } from "../../src/wire/gen/etcdserverpb/rpc.ts";

const windowBytes = 16 << 20;

export interface Stream {
  /** Resolves when `count` responses have arrived since the stream was opened. */
  received(count: number): Promise<void>;
}

export class Connection {
  readonly #session: ClientHttp2Session;

  constructor(port: number) {
    const options = { maxSessionMemory: 1000, settings: { initialWindowSize: windowBytes } };
    this.#session = connect(`http://127.0.0.1:${port}`, options, (session) => session.setLocalWindowSize(windowBytes));
    // Each call reports its own failure.
    this.#session.on("error", () => undefined);
  }

  /** @returns a function that decodes the response. */
  async call<Request, Response>(
    method: Method<Request, Response>,
    fields: NoInfer<DeepPartial<Request>>,
  ): Promise<() => Response> {
    const parts: Buffer[] = [];
    const { stream, ended } = this.#open(method.path);
    stream.on("data", (part: Buffer) => parts.push(part)).end(frame(method, fields));
    await ended;
    return () => method.response.decode(Buffer.concat(parts).subarray(prefixSize));
  }

  /** Opens a stream and sends the requests, made by {@link frame}. */
  stream(path: string, requests: Uint8Array): Stream {
    const { stream, ended } = this.#open(path);
    const reader = new MessageReader(2 ** 31);
    let responses = 0;
    let check = (): void => undefined;
    const sink = { receiveMessage: () => ++responses > 0, messageTooLarge: () => void stream.destroy() };
    stream.on("data", (part: Buffer) => {
      reader.push(part, 0, part.length, sink);
      check();
    });
    stream.write(requests);
    return {
      received: (count) =>
        new Promise((resolve, reject) => {
          check = () => (responses >= count ? resolve() : undefined);
          check();
          ended.then(() => reject(new Error("the stream ended")), reject);
        }),
    };
  }

  close(): void {
    this.#session.destroy();
  }

  #open(path: string) {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const stream = this.#session.request(headers);
    const ended = new Promise<void>((resolve, reject) => {
      let last: IncomingHttpHeaders = {};
      for (const event of ["response", "trailers"]) stream.on(event, (fields: IncomingHttpHeaders) => (last = fields));
      stream.on("error", reject).on("close", () => {
        if (last["grpc-status"] === "0") resolve();
        else reject(new Error(String(last["grpc-message"] ?? "connection lost")));
      });
    });
    return { stream, ended };
  }
}

/** A request with its length prefix. */
export function frame<Request, Response>(
  { request }: Method<Request, Response>,
  fields: NoInfer<DeepPartial<Request>>,
): Buffer {
  const message = request.encode(request.fromPartial(fields as never)).finish();
  const framed = Buffer.allocUnsafe(prefixSize + message.length);
  framed.set(message, writePrefix(framed, 0, message.length));
  return framed;
}
