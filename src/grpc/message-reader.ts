/**
 * Reassembles length-prefixed gRPC messages from the chunks in which they arrive.
 *
 *     Compressed-Flag (1 byte) | Message-Length (4, big-endian) | Message
 *
 * A message contained in one chunk is delivered as a view. Others are collected in a buffer that grows with the bytes
 * received, so a large declared length alone allocates almost nothing, or in one of their full size once the sink allows it.
 */
import { readUint32 } from "../http2/frame.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import { copyBytes, emptyBytes, viewOf } from "../base/bytes.ts";

export const prefixSize = 5;
const firstBufferBytes = 16 * 1024;
/** Largest buffer that is kept for reuse after its message was delivered. */
const spareBytesMax = 256 * 1024;
const chunkOverheadBytes = 256;
let spare: Uint8Array = emptyBytes;

export interface MessageSink {
  /** One message, borrowed unless `isOwned`. `flag` is its Compressed-Flag. Returns false to stop the reader. */
  receiveMessage(message: Uint8Array, flag: number, isOwned?: boolean): boolean;
  /** Whether the memory of an incomplete message is reserved. Asked for each chunk until it is. */
  mayAllocate?(length: number): boolean;
  /** The sender is a server that this process chose. Once a message is large, its declared length is allocated. */
  readonly trustsLength?: boolean;
  /** The declared length exceeds the limit; reading stops. */
  messageTooLarge(length: number): void;
}

export class MessageReader {
  readonly #maxBytes: number;
  #prefixBytesRead = 0;
  #flag = 0;
  #length = 0;
  #buffer: Uint8Array = emptyBytes;
  #isPooled = false;
  /** Replaces `#buffer` while the sink allows no allocation. */
  #chunks: Uint8Array[] | undefined;
  #bytesRead = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * True inside a message, where the end of the stream is an error. As in grpc-go, ending inside a prefix is not an
   * error.
   */
  get partial(): boolean {
    return this.#prefixBytesRead === prefixSize;
  }

  /** Bytes of memory held for a message that is not complete. */
  get heldBytes(): number {
    return this.#chunks === undefined
      ? this.#buffer.length
      : this.#bytesRead + this.#chunks.length * chunkOverheadBytes;
  }

  /** Bytes received of the current message, including its prefix. */
  get partialBytes(): number {
    return this.#prefixBytesRead + this.#bytesRead;
  }

  /** Reads `bytes[start, end)`, borrowed. @returns `end`, or the position at which the sink stopped the reader. */
  push(bytes: Uint8Array, start: number, end: number, sink: MessageSink): number {
    let position = start;
    while (position < end) {
      if (this.#prefixBytesRead === 0 && end - position >= prefixSize) {
        this.#flag = bytes[position]!;
        this.#length = readUint32(bytes, position + 1);
        this.#prefixBytesRead = prefixSize;
        position += prefixSize;
      } else if (this.#prefixBytesRead < prefixSize) {
        this.#prefixByte(bytes[position++]);
        if (this.#prefixBytesRead < prefixSize) continue;
      }
      if (this.#length > this.#maxBytes) {
        sink.messageTooLarge(this.#length);
        return end;
      }
      const take = Math.min(this.#length - this.#bytesRead, end - position);
      if (this.#bytesRead === 0 && take === this.#length) {
        this.#prefixBytesRead = 0;
        const message = viewOf(bytes, position, take);
        position += take;
        if (!sink.receiveMessage(message, this.#flag)) return position;
        continue;
      }
      this.#collect(bytes.subarray(position, position + take), sink);
      position += take;
      if (this.#bytesRead < this.#length) return end;
      if (!this.#deliver(sink)) return position;
    }
    return end;
  }

  #deliver(sink: MessageSink): boolean {
    const [memory, isPooled] = [this.#buffer, this.#isPooled];
    this.#prefixBytesRead = 0;
    this.#bytesRead = 0;
    this.#buffer = emptyBytes;
    this.#isPooled = false;
    const isOwned = !isPooled && memory.length > spareBytesMax;
    const shouldContinue = sink.receiveMessage(memory.subarray(0, this.#length), this.#flag, isOwned);
    if (isPooled) bufferPool.release(memory);
    else if (!isOwned && memory.length > spare.length) spare = memory;
    return shouldContinue;
  }

  #prefixByte(byte: number): void {
    if (this.#prefixBytesRead === 0) {
      this.#flag = byte;
      this.#length = 0;
    } else {
      this.#length = this.#length * 256 + byte;
    }
    this.#prefixBytesRead++;
  }

  #collect(chunk: Uint8Array, sink: MessageSink): void {
    const needed = this.#bytesRead + chunk.length;
    if (this.#buffer.length === 0 && sink.mayAllocate !== undefined) {
      if (needed === this.#length || sink.mayAllocate(this.#length)) this.#allocateWhole();
      else (this.#chunks ??= []).push(copyBytes(chunk));
    } else if (this.#buffer.length < needed) {
      const isWhole = sink.trustsLength === true && needed > spareBytesMax;
      const size = isWhole ? this.#length : Math.min(this.#length, Math.max(needed * 2, firstBufferBytes));
      const grown = acquireBuffer(needed, size);
      grown.set(this.#buffer.subarray(0, this.#bytesRead));
      this.#buffer = grown;
    }
    if (this.#chunks === undefined) this.#buffer.set(chunk, this.#bytesRead);
    this.#bytesRead = needed;
  }

  #allocateWhole(): void {
    this.#buffer = bufferPool.take(this.#length);
    this.#isPooled = true;
    let offset = 0;
    for (const chunk of this.#chunks ?? []) {
      this.#buffer.set(chunk, offset);
      offset += chunk.length;
    }
    this.#chunks = undefined;
  }
}

function acquireBuffer(needed: number, size: number): Uint8Array {
  if (spare.length < needed) return new Uint8Array(size);
  const memory = spare;
  spare = emptyBytes;
  return memory;
}

/** Writes the prefix of a message. @param flag - the Compressed-Flag. */
export function writePrefix(target: Uint8Array, offset: number, size: number, flag: 0 | 1 = 0): number {
  target[offset] = flag;
  target[offset + 1] = size >>> 24;
  target[offset + 2] = size >>> 16;
  target[offset + 3] = size >>> 8;
  target[offset + 4] = size;
  return offset + prefixSize;
}
