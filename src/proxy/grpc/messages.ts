/** Decodes and encodes client messages, which are untrusted input. */
import { messageOf } from "../../base/errors.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { MessageFns } from "../../wire/gen/etcdserverpb/rpc.ts";

/** @throws {EtcdError} `unmarshalling` if the message is malformed or nested too deeply. */
export function readMessage<Message>(type: MessageFns<Message>, bytes: Uint8Array): Message {
  return withUnmarshallingError(() => type.decode(bytes));
}

export function messageBytes<Message>(type: MessageFns<Message>, message: Message): Uint8Array {
  return type.encode(message).finish();
}

/** Converts any decoding error, including a stack overflow, to an {@link EtcdError} `unmarshalling`. */
function withUnmarshallingError<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    if (cause instanceof EtcdError) throw cause;
    throw new EtcdError("unmarshalling", { cause, detail: messageOf(cause) });
  }
}
