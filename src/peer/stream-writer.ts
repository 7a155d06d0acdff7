/**
 * The sending half of a stream: the peer has dialed, and this member sends its messages in the response body. There is
 * one writer per peer and stream type. While no connection is attached, messages use other channels.
 *
 *     push* → flush: messages, merged where possible, encoded into one chunk ─► one write per event loop iteration
 *
 * Under backpressure, messages stay in the queue. A full queue drops messages, which Raft tolerates. Source: etcd
 * rafthttp/stream.go, `streamWriter`.
 */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import type { Connection } from "../platform/network.ts";
import { formatId } from "../membership/member.ts";
import { endOfRun } from "../raft/entries.ts";
import { type Message, MessageType } from "../wire/raft/types.ts";
import { chunkHeaderBytes, chunkTailBytes, lastChunk, writeChunkHeader, writeChunkTail } from "../http1/body.ts";
import { connectionTimeoutMs, lingerMs } from "../http1/limits.ts";
import {
  linkHeartbeatMs,
  proposalBatchBytesMax,
  streamQueueBytesMax,
  streamQueueMax,
  streamWriteBytesMax,
} from "./limits.ts";
import { mergeMessages } from "./merge-messages.ts";
import type { PeerCounters } from "./metrics.ts";
import type { PeerStatus } from "./peer-status.ts";
import { linkHeartbeat, type StreamEncoder } from "./stream-codec.ts";

/** Chunks are encoded consecutively into a buffer of this size, which is reused once the socket has accepted all of them. */
const bufferBytes = 64 << 10;
/** The size of that buffer while larger messages are being sent. */
const largeBufferBytes = 2 << 20;

export interface StreamWriterParts {
  readonly localId: bigint;
  readonly peerId: bigint;
  /** etcd's name in logs: `stream Message`, `stream MsgApp v2`. */
  readonly name: string;
  readonly makeEncoder: () => StreamEncoder;
  readonly clock: Clock;
  readonly log: Logger;
  readonly status: PeerStatus;
  readonly counters: PeerCounters;
  readonly reportUnreachable: (peerId: bigint) => void;
}

export class StreamWriter {
  readonly #parts: StreamWriterParts;
  #connection: Connection | undefined;
  #encoder: StreamEncoder;
  #ticker: Timer | undefined;
  #writtenBytes = 0;
  /** Bytes that the kernel had accepted when progress was last observed. */
  #takenBytes = 0;
  #lastProgressMs = 0;
  /** The connection has signalled backpressure; `drained` clears it. */
  #isBlocked = false;
  #queue: Message[] = [];
  #queueBytes = 0;
  #buffer = emptyBytes;
  /** The connection may still hold the bytes before this offset: with TLS, no write completes immediately. */
  #bufferUsed = 0;
  /** A message has needed the large buffer since the last tick. */
  #hasSentLarge = false;

  constructor(parts: StreamWriterParts) {
    this.#parts = parts;
    this.#encoder = parts.makeEncoder();
  }

  /** A connection is attached. */
  get isAttached(): boolean {
    return this.#connection !== undefined;
  }

  /** Takes ownership of a connection whose response headers are written. Closes the previous connection. */
  attach(connection: Connection): void {
    const wasAttached = this.#connection !== undefined;
    this.#close();
    const { clock, log } = this.#parts;
    this.#connection = connection;
    this.#encoder = this.#parts.makeEncoder();
    this.#isBlocked = false;
    this.#writtenBytes = 0;
    this.#takenBytes = 0;
    this.#lastProgressMs = clock.monotonic();
    this.#ticker = clock.setTicker(this.#tick, linkHeartbeatMs);
    connection.setHandlers({
      data: () => undefined, // the request is complete, so no further input is expected
      end: () => this.#connectionLost(connection, "EOF"),
      drained: () => this.#drained(),
      closed: (error) => this.#connectionLost(connection, error?.message ?? "closed"),
    });
    this.#parts.status.activate();
    if (wasAttached) log.warn("closed TCP streaming connection with remote peer", this.#fields());
    log.info("established TCP streaming connection with remote peer", this.#fields());
  }

  /** Queues a message until {@link flush}; false when the queue is full. Call only while {@link isAttached}. */
  push(message: Message): boolean {
    if (message.type !== MessageType.Prop || message.entries.length <= 1) return this.#enqueue(message);
    const { entries } = message;
    for (let start = 0, end; start < entries.length; start = end) {
      end = endOfRun(entries, start, entries.length, proposalBatchBytesMax);
      if (!this.#enqueue({ ...message, entries: entries.slice(start, end) })) return false;
    }
    return true;
  }

  #enqueue(message: Message): boolean {
    const queue = this.#queue;
    const last = queue.length - 1;
    const merged = last < 0 ? undefined : mergeMessages(queue[last], message);
    if (merged === undefined && queue.length >= streamQueueMax) return false;
    const bytes = roughSizeOf(merged ?? message) - (merged === undefined ? 0 : roughSizeOf(queue[last]));
    if (queue.length > 0 && this.#queueBytes + bytes > streamQueueBytesMax) return false;
    this.#queueBytes += bytes;
    if (merged === undefined) queue.push(message);
    else queue[last] = merged;
    return true;
  }

  /** Writes queued messages until the connection signals backpressure. */
  flush(): void {
    const connection = this.#connection;
    if (connection === undefined || this.#isBlocked || this.#queue.length === 0) return;
    const queue = this.#queue;
    let next = 0;
    while (next < queue.length && !this.#isBlocked) next = this.#writeChunk(connection, queue, next);
    for (let index = 0; index < next; index++) this.#queueBytes -= roughSizeOf(queue[index]);
    this.#queue = queue.slice(next);
    assert(next < queue.length || this.#queueBytes === 0, "an empty stream queue holds no bytes");
  }

  stop(): void {
    if (this.#connection !== undefined) {
      this.#parts.log.warn("closed TCP streaming connection with remote peer", this.#fields());
    }
    this.#close();
    this.#parts.log.info("stopped TCP streaming connection with remote peer", this.#fields());
  }

  /**
   * Encodes messages from index `next` on into one chunk and writes it. Returns the index of the first unwritten
   * message.
   */
  #writeChunk(connection: Connection, queue: readonly Message[], next: number): number {
    if (connection.waitingBytes === 0) this.#bufferUsed = 0;
    const buffer = this.#freeSpace(chunkHeaderBytes + this.#encoder.size(queue[next]) + chunkTailBytes);
    let end = chunkHeaderBytes;
    do end = this.#encoder.write(queue[next++], buffer, end);
    while (
      next < queue.length &&
      end - chunkHeaderBytes <= streamWriteBytesMax &&
      end + this.#encoder.size(queue[next]) + chunkTailBytes <= buffer.length
    );
    this.#parts.counters.sentBytes += end - chunkHeaderBytes;
    const start = writeChunkHeader(end - chunkHeaderBytes, buffer, chunkHeaderBytes);
    const chunk = buffer.subarray(start, writeChunkTail(buffer, end));
    if (buffer.length <= largeBufferBytes) this.#bufferUsed += start + chunk.length;
    this.#writtenBytes += chunk.length;
    if (!connection.write(chunk)) this.#isBlocked = true;
    return next;
  }

  /** At least `size` bytes of buffer that the connection does not reference. */
  #freeSpace(size: number): Uint8Array {
    if (size > largeBufferBytes) return Buffer.allocUnsafeSlow(size);
    this.#hasSentLarge ||= size > bufferBytes;
    if (this.#bufferUsed + size > this.#buffer.length) {
      this.#buffer = Buffer.allocUnsafeSlow(size > bufferBytes ? largeBufferBytes : bufferBytes);
      this.#bufferUsed = 0;
    }
    return this.#bufferUsed === 0 ? this.#buffer : this.#buffer.subarray(this.#bufferUsed);
  }

  #drained(): void {
    this.#isBlocked = false;
    this.flush();
  }

  /** Sends a link heartbeat, and detects a peer that has stopped reading. */
  readonly #tick = (): void => {
    const connection = this.#connection;
    if (connection === undefined) return;
    const nowMs = this.#parts.clock.monotonic();
    const takenBytes = this.#writtenBytes - connection.waitingBytes;
    if (connection.waitingBytes === 0 || takenBytes > this.#takenBytes) this.#lastProgressMs = nowMs;
    this.#takenBytes = takenBytes;
    if (nowMs - this.#lastProgressMs >= connectionTimeoutMs) return this.#connectionLost(connection, "i/o timeout");
    if (this.#buffer.length > bufferBytes && !this.#hasSentLarge) this.#buffer = emptyBytes;
    this.#hasSentLarge = false;
    if (this.#queue.length === 0) this.push(linkHeartbeat);
    this.flush();
  };

  #connectionLost(connection: Connection, reason: string): void {
    if (connection !== this.#connection) return;
    this.#parts.counters.sendFailures++;
    connection.destroy();
    this.#close();
    this.#parts.status.deactivate("write", this.#parts.name, reason);
    this.#parts.log.warn("lost TCP streaming connection with remote peer", this.#fields());
    this.#parts.reportUnreachable(this.#parts.peerId);
  }

  /** Ends the chunked body cleanly, so that the peer does not report a broken stream. */
  #close(): void {
    this.#ticker?.cancel();
    const connection = this.#connection;
    this.#connection = undefined;
    if (this.#queue.length > 0) this.#parts.reportUnreachable(this.#parts.peerId);
    this.#queue = [];
    this.#queueBytes = 0;
    this.#buffer = emptyBytes;
    if (connection === undefined) return;
    const linger = this.#parts.clock.setTimer(() => connection.destroy(), lingerMs);
    connection.setHandlers({
      data: () => undefined,
      end: () => undefined,
      drained: () => undefined,
      closed: () => linger.cancel(),
    });
    connection.write(lastChunk);
    connection.end();
  }

  #fields(): Record<string, string> {
    return {
      "stream-writer-type": this.#parts.name,
      "local-member-id": formatId(this.#parts.localId),
      "remote-peer-id": formatId(this.#parts.peerId),
    };
  }
}

/** Approximate memory of a message, for the queue limit. */
function roughSizeOf({ entries, context }: Message): number {
  let size = 64 + context.length;
  for (let index = 0; index < entries.length; index++) size += 32 + entries[index].data.length;
  return size;
}
