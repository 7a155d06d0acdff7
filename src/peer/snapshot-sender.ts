/**
 * Sends a snapshot: the Raft message, then the database, in the body of one request. The database is read in chunks as
 * the peer accepts them, so memory use is independent of its size.
 *
 *     POST /raft/snapshot   u64 length, raftpb.Message, database to the end of the body
 *
 * Source: etcd rafthttp/snapshot_sender.go.
 */
import { emptyBytes } from "../base/bytes.ts";
import { humanSize } from "../base/human-size.ts";
import type { Url } from "../base/url.ts";
import { formatId } from "../membership/member.ts";
import type { Clock } from "../platform/clock.ts";
import type { Connection } from "../platform/network.ts";
import type { Message } from "../wire/raft/types.ts";
import { chunkHeaderBytes, chunkTailBytes, lastChunk, writeChunkHeader, writeChunkTail } from "../http1/body.ts";
import type { HttpExchange } from "../http1/client.ts";
import type { HttpResponse } from "../http1/fetch.ts";
import { HttpSyntaxError, type ResponseHead } from "../http1/head.ts";
import { peerHeaders } from "./peer-headers.ts";
import { connectionTimeoutMs } from "../http1/limits.ts";
import {
  smallBodyBytesMax,
  snapshotBlockingStallMs,
  snapshotChunkBytes,
  snapshotFastLink,
  snapshotResponseMs,
  snapshotStallMs,
} from "./limits.ts";
import { MessageEncoder } from "./message-codec.ts";
import type { PipelineParts } from "./pipeline.ts";
import { checkPostResponse, RemovedError } from "./post.ts";
import type { SnapshotImage } from "./types.ts";

export class SnapshotSender {
  /** Why the last transfer failed; undefined if it succeeded. */
  lastError: string | undefined;
  readonly #parts: PipelineParts;
  readonly #uploads = new Set<Upload>();

  constructor(parts: PipelineParts) {
    this.#parts = parts;
  }

  /** Takes ownership of the image and reports the outcome to the Raft core. */
  async send(message: Message, image: SnapshotImage): Promise<void> {
    const { local, peerId, dialer, log, logLimiter, picker, status, counters, handlers } = this.#parts;
    const url = picker.pick();
    const details = {
      "snapshot-index": message.snapshot?.metadata.index ?? 0,
      "remote-peer-id": formatId(peerId),
      bytes: image.size,
      size: humanSize(image.size),
    };
    log.info("sending database snapshot", details);
    const startedMs = dialer.clock.monotonic();
    counters.snapshotsSending++;
    const upload = new Upload(this.#parts, url, message, image);
    this.#uploads.add(upload);
    const outcome = await upload.finished;
    this.#uploads.delete(upload);
    counters.snapshotsSending--;
    const error =
      outcome instanceof Error
        ? outcome
        : checkPostResponse(outcome, { local, peerId, log, logLimiter, url: `${url.origin}/raft/snapshot` });
    image.close(error === undefined);
    if (upload.isAbandoned) return;
    this.lastError = error?.message;
    if (error === undefined) {
      status.activate();
      handlers.reportSnapshot(peerId, true);
      log.info("sent database snapshot", details);
      counters.sentBytes += image.size;
      counters.snapshotsSent++;
      counters.snapshotSendSeconds.observe((dialer.clock.monotonic() - startedMs) / 1000);
      return;
    }
    log.warn("failed to send database snapshot", { ...details, error: error.message });
    if (error instanceof RemovedError) handlers.removedFromCluster(peerId);
    picker.unreachable(url);
    status.deactivate("post", "sendMsgSnap", error.message);
    handlers.reportUnreachable(peerId);
    handlers.reportSnapshot(peerId, false);
    counters.sendFailures++;
    counters.snapshotSendFailures++;
  }

  /** Aborts in-flight transfers without reporting them. */
  stop(): void {
    for (const upload of this.#uploads) upload.abandon();
  }
}

/** One snapshot transfer. */
class Upload {
  /** Never rejects. */
  readonly finished: Promise<HttpResponse | Error>;
  isAbandoned = false;
  readonly #clock: Clock;
  readonly #message: Message;
  readonly #image: SnapshotImage;
  readonly #exchange: HttpExchange;
  #settle: (outcome: HttpResponse | Error) => void = () => undefined;
  #drained: (() => void) | undefined;
  #head: ResponseHead | undefined;
  readonly #responseChunks: Uint8Array[] = [];
  #responseBytes = 0;
  /** Sent since the last slow chunk. */
  #fastBytes = 0;
  #isFinished = false;

  constructor({ local, dialer }: PipelineParts, base: Url, message: Message, image: SnapshotImage) {
    this.#clock = dialer.clock;
    this.#message = message;
    this.#image = image;
    this.finished = new Promise((resolve) => (this.#settle = resolve));
    const fields = [["Content-Type", "application/octet-stream"], ...peerHeaders(local)] as const;
    this.#exchange = dialer.send(
      { method: "POST", base, path: "/raft/snapshot", fields, streamsBody: true },
      {
        connected: (connection) => void this.#pump(connection),
        head: (head) => {
          this.#head = head;
          this.#exchange.expireIn(connectionTimeoutMs, "timed out reading the response to a snapshot");
        },
        data: (view) => this.#collect(view),
        ended: () => this.#finish(this.#response()),
        failed: (error) => this.#finish(error),
        drained: () => this.#wake(),
      },
    );
  }

  abandon(): void {
    this.isAbandoned = true;
    this.#exchange.fail(new Error("stopped"));
  }

  /** Writes the body until it is complete, the peer responds early, or the request ends. Never rejects. */
  async #pump(connection: Connection): Promise<void> {
    try {
      const encoder = new MessageEncoder();
      const encodedMessage = new Uint8Array(encoder.size(this.#message));
      encoder.write(this.#message, encodedMessage, 0);
      let writing = this.#write(connection, encodeChunk(encodedMessage));
      // Each chunk is read while the previous chunk is being sent.
      let [buffer, previous]: Uint8Array[] = [emptyBytes, emptyBytes];
      for (let position = 0; position < this.#image.size && this.#isWriting;) {
        const readBytes = Math.min(this.#chunkBytes, this.#image.size - position);
        const bufferBytes = chunkHeaderBytes + readBytes + chunkTailBytes;
        if (buffer.length < bufferBytes) buffer = Buffer.allocUnsafeSlow(bufferBytes);
        const target = buffer.subarray(chunkHeaderBytes, chunkHeaderBytes + readBytes);
        const [count] = await Promise.all([this.#image.read(target, position), writing]);
        if (count === 0) throw new Error(`the database image ends at ${position} of ${this.#image.size} bytes`);
        if (!this.#isWriting) return;
        // The connection still references the previous buffer.
        if (connection.waitingBytes > 0) previous = emptyBytes;
        position += count;
        const start = writeChunkHeader(count, buffer, chunkHeaderBytes);
        writing = this.#write(connection, buffer.subarray(start, writeChunkTail(buffer, chunkHeaderBytes + count)));
        [buffer, previous] = [previous, buffer];
      }
      await writing;
      if (!this.#isWriting) return;
      connection.write(lastChunk);
      this.#exchange.expireIn(snapshotResponseMs(this.#image.size), "timed out waiting for the response to a snapshot");
    } catch (error) {
      this.#exchange.fail(error as Error);
    }
  }

  get #isWriting(): boolean {
    return this.#head === undefined && !this.#isFinished;
  }

  async #write(connection: Connection, bytes: Uint8Array): Promise<void> {
    if (this.#head === undefined) this.#exchange.expireIn(snapshotStallMs, "the peer stopped accepting the snapshot");
    const startedMs = this.#clock.monotonic();
    if (!connection.write(bytes)) await this.#drain();
    const isFast = this.#clock.monotonic() - startedMs < snapshotFastLink.chunkMs;
    this.#fastBytes = isFast ? this.#fastBytes + bytes.length : 0;
  }

  get #chunkBytes(): number {
    // Near the quota, one slow chunk aborts the transfer.
    const isFast = this.#fastBytes >= snapshotFastLink.bytes && this.#image.blocksWrites?.() !== true;
    return isFast ? snapshotChunkBytes.fastLink : snapshotChunkBytes.slowLink;
  }

  async #drain(): Promise<void> {
    const check = this.#clock.setTicker(() => {
      if (this.#image.blocksWrites?.() !== true) return;
      this.#exchange.fail(new Error("the peer is not accepting the snapshot, and the database needs its pages"));
    }, snapshotBlockingStallMs);
    await new Promise<void>((resolve) => (this.#drained = resolve));
    check.cancel();
  }

  #wake(): void {
    const drained = this.#drained;
    this.#drained = undefined;
    drained?.();
  }

  #collect(view: Uint8Array): void {
    this.#responseBytes += view.length;
    if (this.#responseBytes > smallBodyBytesMax) this.#exchange.fail(new HttpSyntaxError("response too large"));
    else this.#responseChunks.push(new Uint8Array(view));
  }

  #response(): HttpResponse | Error {
    return this.#head === undefined
      ? new HttpSyntaxError("no response")
      : { head: this.#head, body: Buffer.concat(this.#responseChunks) };
  }

  #finish(outcome: HttpResponse | Error): void {
    this.#isFinished = true;
    this.#wake();
    this.#settle(outcome);
  }
}

/** Encodes `payload` as one HTTP chunk. */
function encodeChunk(payload: Uint8Array): Uint8Array {
  const buffer = new Uint8Array(chunkHeaderBytes + payload.length + chunkTailBytes);
  buffer.set(payload, chunkHeaderBytes);
  const start = writeChunkHeader(payload.length, buffer, chunkHeaderBytes);
  return buffer.subarray(start, writeChunkTail(buffer, chunkHeaderBytes + payload.length));
}
