/** The codec interfaces of the two stream types, and the link heartbeat. */
import type { Message } from "../wire/raft/types.ts";
import { createMessage, MessageType, NONE } from "../wire/raft/types.ts";

/** Encodes the messages of one stream, in order; stateful. */
export interface StreamEncoder {
  /** The encoded size of this message, if it is the next to be written. */
  size(message: Message): number;
  /** @returns the end offset. `target` must have enough space from `offset` on. */
  write(message: Message, target: Uint8Array, offset: number): number;
}

/** Decodes the messages of one stream; stateful. */
export interface StreamDecoder {
  /**
   * @param chunk - borrowed until the call returns.
   * @throws {RaftDecodeError}, {@link SizeLimitError}: the stream cannot be decoded any further.
   */
  push(chunk: Uint8Array, sink: (message: Message) => void): void;
}

/** A declared size exceeds the limit. */
export class SizeLimitError extends Error {
  override readonly name = "SizeLimitError";
  constructor() {
    super("rafthttp: error limit exceeded");
  }
}

/** The keepalive message of a stream. Raft never sends a message without a sender and a recipient. */
export const linkHeartbeat: Message = createMessage(MessageType.Heartbeat, NONE);

export function isLinkHeartbeat(message: Message): boolean {
  return message.type === MessageType.Heartbeat && message.from === NONE && message.to === NONE;
}
