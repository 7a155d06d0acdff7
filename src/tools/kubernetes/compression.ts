/**
 * The storage compression frame of Kubernetes 1.38 (KEP-6264).
 *
 *     "\0k8s" | algorithm (1 byte) | CRC-32C of all other bytes (4, little-endian) | body
 *
 * Algorithm 0: the body is the value. Algorithm 1: a varint with the value's length, then a raw DEFLATE stream.
 */
import { inflateRawSync } from "node:zlib";
import { asBuffer } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import { WireReader } from "../../wire/hot/wire-reader.ts";
import { startsWith } from "./text.ts";

const [algorithmOffset, checksumOffset, headerBytes] = [4, 5, 9];
/** The API server neither writes nor reads a frame that expands to more. */
const expandedBytesMax = 1_507_328;

export function isCompressed(bytes: Uint8Array): boolean {
  return startsWith(bytes, "\0k8s");
}

/** @throws {Error} for a corrupt frame. Allocates no more than the declared length, which is checked first. */
export function decompress(frame: Uint8Array): Uint8Array {
  if (frame.length < headerBytes) throw new Error("the compression frame is truncated");
  const checksum = updateCrc32c(updateCrc32c(0, frame, 0, checksumOffset), frame, headerBytes);
  if (checksum !== asBuffer(frame).readUInt32LE(checksumOffset)) throw new Error("the compression checksum is wrong");
  const algorithm = frame[algorithmOffset];
  if (algorithm === 0) return frame.subarray(headerBytes);
  if (algorithm !== 1) throw new Error(`unknown compression algorithm ${algorithm}`);
  const reader = new WireReader(frame, headerBytes);
  const length = reader.int64();
  if (length < 1 || length > expandedBytesMax) {
    throw new Error(`the compression frame declares ${length} bytes; the limit is ${expandedBytesMax}`);
  }
  const value = inflateRawSync(frame.subarray(reader.at), { maxOutputLength: length });
  if (value.length !== length) throw new Error(`the compression frame holds ${value.length} of ${length} bytes`);
  return value;
}
