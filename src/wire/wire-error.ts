/** Malformed protobuf input. Nothing was changed. The message follows Go's generated code. */
import { messageOf } from "../base/errors.ts";
import { EtcdError } from "./errors.ts";

export class WireError extends Error {
  override readonly name = "WireError";
}

/**
 * Decodes a client's message, and converts a decoding error to the status that grpc-go returns.
 *
 * @throws {EtcdError} `unmarshalling`, or an `EtcdError` of the decoder.
 */
export function decodeRequest<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T {
  try {
    return decode(bytes);
  } catch (cause) {
    if (cause instanceof EtcdError) throw cause;
    throw new EtcdError("unmarshalling", { cause, detail: goText(cause) });
  }
}

/** Maps the generated codecs' error for a truncated message to Go's. */
function goText(cause: unknown): string {
  const text = messageOf(cause);
  return text === "premature EOF" ? "unexpected EOF" : text;
}
