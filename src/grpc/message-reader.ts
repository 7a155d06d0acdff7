/**
 * Length-prefixed gRPC messages out of the pieces in which they arrive.
 *
 *     flag (1: 0 plain, 1 compressed) | length (4, big-endian) | message
 *
 * A message that lies whole in one piece is handed on as a view; others are collected in a buffer that grows with what
 * has arrived, so a length alone makes us allocate next to nothing.
 */
import { readUint32 } from "../http2/frame.ts";
import { emptyBytes, partOf } from "../base/bytes.ts";

export const prefixSize = 5;
const firstBufferBytes = 16 * 1024;
/** Memory of messages that were handed on, for those to come; no more than this. */
const spareBytesMax = 256 * 1024;
let spare: Uint8Array = emptyBytes;

export interface MessageSink {
  /** One message, borrowed unless `isOwned`. `flag` as on the wire. Returns false to stop the reader. */
  receiveMessage(message: Uint8Array, flag: number, isOwned?: boolean): boolean;
  /** The announced length is above the limit; nothing more is read. */
  messageTooLarge(length: number): void;
}

export class MessageReader {
  readonly #maxBytes: number;
  #prefixHave = 0;
  #flag = 0;
  #length = 0;
  #buffer: Uint8Array = emptyBytes;
  #have = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * True in the middle of a message: the end of the stream here is an error. The end inside a prefix is none to grpc-go,
   * and so it is here.
   */
  get partial(): boolean {
    return this.#prefixHave === prefixSize;
  }

  /** Bytes of memory held for a message that is not complete. */
  get heldBytes(): number {
    return this.#buffer.length;
  }

  /** Bytes, prefix included, that have come of the message in progress. */
  get partialBytes(): number {
    return this.#prefixHave + this.#have;
  }

  /** Takes `bytes[start, end)`, borrowed. @returns `end`, or the position at which the sink stopped it. */
  push(bytes: Uint8Array, start: number, end: number, sink: MessageSink): number {
    let position = start;
    while (position < end) {
      if (this.#prefixHave === 0 && end - position >= prefixSize) {
        this.#flag = bytes[position]!;
        this.#length = readUint32(bytes, position + 1);
        this.#prefixHave = prefixSize;
        position += prefixSize;
      } else if (this.#prefixHave < prefixSize) {
        this.#prefixByte(bytes[position++]);
        if (this.#prefixHave < prefixSize) continue;
      }
      if (this.#length > this.#maxBytes) {
        sink.messageTooLarge(this.#length);
        return end;
      }
      const take = Math.min(this.#length - this.#have, end - position);
      if (this.#have === 0 && take === this.#length) {
        this.#prefixHave = 0;
        const message = partOf(bytes, position, take);
        position += take;
        if (!sink.receiveMessage(message, this.#flag)) return position;
        continue;
      }
      this.#collect(bytes, position, take);
      position += take;
      if (this.#have < this.#length) return end;
      const memory = this.#buffer;
      this.#prefixHave = 0;
      this.#have = 0;
      this.#buffer = emptyBytes;
      const isOwned = memory.length > spareBytesMax;
      const goesOn = sink.receiveMessage(memory.subarray(0, this.#length), this.#flag, isOwned);
      if (!isOwned && memory.length > spare.length) spare = memory;
      if (!goesOn) return position;
    }
    return end;
  }

  #prefixByte(byte: number): void {
    if (this.#prefixHave === 0) {
      this.#flag = byte;
      this.#length = 0;
    } else {
      this.#length = this.#length * 256 + byte;
    }
    this.#prefixHave++;
  }

  #collect(bytes: Uint8Array, start: number, count: number): void {
    const needed = this.#have + count;
    if (this.#buffer.length < needed) {
      const grown = memoryFor(needed, Math.min(this.#length, Math.max(needed * 2, firstBufferBytes)));
      grown.set(this.#buffer.subarray(0, this.#have));
      this.#buffer = grown;
    }
    this.#buffer.set(bytes.subarray(start, start + count), this.#have);
    this.#have = needed;
  }
}

function memoryFor(needed: number, size: number): Uint8Array {
  if (spare.length < needed) return new Uint8Array(size);
  const memory = spare;
  spare = emptyBytes;
  return memory;
}

/** Writes the prefix of a message. @param flag - 1: it is compressed. */
export function writePrefix(target: Uint8Array, offset: number, size: number, flag: 0 | 1 = 0): number {
  target[offset] = flag;
  target[offset + 1] = size >>> 24;
  target[offset + 2] = size >>> 16;
  target[offset + 3] = size >>> 8;
  target[offset + 4] = size;
  return offset + prefixSize;
}
