/** Wraps a stream of bytes as a stream of typed messages, whose errors are {@link ClientError}s. */
import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { bytesOf } from "../base/escaped-bytes.ts";
import type { ClientStream } from "../grpc/client.ts";
import type { MessageFns } from "../wire/gen/etcdserverpb/rpc.ts";
import { clientError } from "./client-error.ts";
import type { Method } from "./methods.ts";

/** The fields of a request. Omitted fields have their protobuf defaults. */
export type Fields<Message> = Partial<Message>;

/** A bidirectional or server-streaming call with decoded messages; the iteration throws {@link ClientError}. */
export interface MessageStream<Request, Response> extends AsyncIterable<Response> {
  send(request: Fields<Request>): Promise<void>;
  halfClose(): void;
  cancel(): void;
}

/** A string keeps its escaped bytes, so that names and passwords that are not UTF-8 stay distinct. */
export function encodeFields<Message>(type: MessageFns<Message>, fields: Fields<Message>): Uint8Array {
  const message: Message = { ...type.create(), ...fields };
  return type.encode(message, new BinaryWriter(bytesOf)).finish();
}

/** @param hasDeadline - the client set a deadline, so DeadlineExceeded is reported as `context deadline exceeded`. */
export function messageStream<Request, Response>(
  method: Method<Request, Response>,
  stream: ClientStream,
  hasDeadline = false,
): MessageStream<Request, Response> {
  return {
    async send(fields) {
      try {
        await stream.send(encodeFields(method.request, fields));
      } catch (error) {
        throw clientError(error, hasDeadline);
      }
    },
    halfClose: () => stream.halfClose(),
    cancel: () => stream.cancel(),
    async *[Symbol.asyncIterator]() {
      try {
        for await (const bytes of stream) yield method.response.decode(bytes);
      } catch (error) {
        throw clientError(error, hasDeadline);
      }
    },
  };
}
