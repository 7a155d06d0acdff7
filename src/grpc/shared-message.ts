/**
 * A message that is sent on many calls, stored in wire format. Sending it on a call costs one copy and writing the
 * stream identifier into the copied frame header.
 *
 *     DATA frame header (9, stream 0) | prefix (5) | message
 */
import { defaultMaxFrameSize, Flag, FrameType, frameHeaderSize, writeFrameHeader } from "../http2/frame.ts";
import { prefixSize, writePrefix } from "./message-reader.ts";

/** The largest message that fits in one frame with the default SETTINGS_MAX_FRAME_SIZE. */
export const sharedMessageMax = defaultMaxFrameSize - prefixSize;

export class SharedMessage {
  /** Immutable. */
  readonly frame: Uint8Array;
  #payload: Uint8Array | undefined;

  /** @param size - bytes of all parts, at most {@link sharedMessageMax}. */
  constructor(parts: readonly Uint8Array[], size: number) {
    this.frame = Buffer.allocUnsafe(frameHeaderSize + prefixSize + size);
    let at = writeFrameHeader(this.frame, 0, prefixSize + size, FrameType.data, Flag.none, 0);
    at = writePrefix(this.frame, at, size);
    for (const part of parts) {
      this.frame.set(part, at);
      at += part.length;
    }
  }

  get size(): number {
    return this.frame.length - frameHeaderSize - prefixSize;
  }

  get message(): Uint8Array {
    return this.payload.subarray(prefixSize);
  }

  /** The message with its prefix, for queues. A copy, because the frame would keep Node.js's whole buffer pool in memory. */
  get payload(): Uint8Array {
    return (this.#payload ??= new Uint8Array(this.frame.subarray(frameHeaderSize)));
  }
}
