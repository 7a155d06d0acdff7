/** Synchronous gzip (RFC 1952) for data that fits in memory. */
import { gunzipSync, gzipSync } from "node:zlib";
import { messageOf } from "../base/errors.ts";

export interface GunzipFailure {
  /**
   * `too-large`: the output exceeds the limit, at which decompression stopped. `header`: the gzip header is invalid.
   * `corrupt`: the data is corrupt.
   */
  readonly kind: "too-large" | "header" | "corrupt";
  readonly reason: string;
}

const headerBytes = 10;

export function gzip(bytes: Uint8Array): Uint8Array {
  return gzipSync(bytes);
}

/**
 * @param bytesMax - maximum output size.
 * @param chunkSize - the output is produced in buffers of this size, and copied unless one suffices.
 * @returns owned bytes, or the error, with the message of Go's reader.
 */
export function gunzip(bytes: Uint8Array, bytesMax: number, chunkSize = 16 << 10): Uint8Array | GunzipFailure {
  if (bytes.length === 0) return { kind: "header", reason: "EOF" };
  if (bytes.length < headerBytes) return { kind: "header", reason: "unexpected EOF" };
  try {
    return gunzipSync(bytes, { maxOutputLength: bytesMax, chunkSize });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE") return { kind: "too-large", reason: "" };
    const text = messageOf(error);
    if (text === "incorrect header check") return { kind: "header", reason: "gzip: invalid header" };
    return { kind: "corrupt", reason: reasons.get(text) ?? text };
  }
}

const reasons = new Map([
  ["unexpected end of file", "unexpected EOF"],
  ["incorrect data check", "gzip: invalid checksum"],
  ["incorrect length check", "gzip: invalid checksum"],
]);
