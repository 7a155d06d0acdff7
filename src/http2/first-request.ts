/**
 * Peeks at a client's first request in the bytes that it sent before the server's preface. gRPC clients wait for the
 * server's SETTINGS before they send a request; browsers, curl and probes do not.
 */
import { ConnectionError } from "./error-code.ts";
import { Flag, frameHeaderSize, FrameType, readUint31, streamIdOffset } from "./frame.ts";
import { FieldKind } from "./header-field.ts";
import { HpackDecoder } from "./hpack-decoder.ts";
import { defaultLimits } from "./limits.ts";
import { clientPreface } from "./preface.ts";

/** Size of the priority fields that precede the header block if the PRIORITY flag is set. */
const priorityBytes = 5;

export interface FirstRequest {
  /** Path and query. */
  readonly target: string;
  /** Empty if the header is absent. */
  readonly contentType: string;
}

/**
 * @param bytes - everything that the client has sent, including its preface; borrowed.
 * @returns undefined until a HEADERS frame is complete, and if the header block continues in CONTINUATION frames.
 */
export function firstRequest(bytes: Uint8Array): FirstRequest | undefined {
  let start = clientPreface.length;
  while (start + frameHeaderSize <= bytes.length) {
    const size = (bytes[start] << 16) | (bytes[start + 1] << 8) | bytes[start + 2];
    const body = start + frameHeaderSize;
    const end = body + size;
    if (end > bytes.length) return undefined;
    if (bytes[start + 3] === FrameType.headers && readUint31(bytes, start + streamIdOffset) > 0) {
      return readHeaders(bytes, body, end, bytes[start + 4]);
    }
    start = end;
  }
  return undefined;
}

function readHeaders(bytes: Uint8Array, body: number, end: number, flags: number): FirstRequest | undefined {
  if ((flags & Flag.endHeaders) === 0) return undefined;
  let [from, to] = [body, end];
  if ((flags & Flag.padded) !== 0) to -= bytes[from++];
  if ((flags & Flag.priority) !== 0) from += priorityBytes;
  if (from >= to) return undefined;
  const decoder = new HpackDecoder({ maxListSize: defaultLimits.maxHeaderListSize });
  let request = { target: "", contentType: "" };
  try {
    const { fields, count } = decoder.decode(bytes, from, to);
    for (const { kind, value } of fields.slice(0, count)) {
      if (kind === FieldKind.path) request = { ...request, target: value };
      else if (kind === FieldKind.contentType) request = { ...request, contentType: value };
    }
  } catch (error) {
    // The session that later reads these bytes reports the error.
    if (error instanceof ConnectionError) return undefined;
    throw error;
  }
  return request;
}
