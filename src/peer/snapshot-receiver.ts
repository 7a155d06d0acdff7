/**
 * Receives a snapshot from the leader. The Raft message at the start of the body is kept, and the database after it is
 * streamed to disk. Once the file is durable under its final name, the message is passed to Raft. The response reports
 * the outcome to the leader.
 *
 * A truncated body or an incomplete database leaves no file. etcd detects the latter only when it opens the file, and
 * exits. As in etcd, `tmp*` files left by a crash are removed at the next start. Source: etcd rafthttp/http.go,
 * `snapshotHandler`.
 */
import { formatId } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { decodeMessage } from "../wire/raft/message-codec.ts";
import { MessageType, type Message } from "../wire/raft/types.ts";
import { ByteQueue } from "./byte-queue.ts";
import type { Exchange, HeaderFields } from "../http1/server-connection.ts";
import { snapshotMessageBytesMax } from "./limits.ts";
import type { PeerMetrics } from "./metrics.ts";
import { respondError } from "./server.ts";
import { SnapshotFile } from "./snapshot-file.ts";
import { formatDuration } from "../base/duration.ts";
import { humanSize } from "../base/human-size.ts";
import { SizeLimitError } from "./stream-codec.ts";

export interface SnapshotReceiverParts {
  readonly platform: Platform;
  readonly log: Logger;
  readonly localId: bigint;
  readonly directory: string;
  /** Throws if a received database is unusable: see {@link PeerTransportOptions}. */
  readonly checkDatabase: (path: string, index: number, senderId: bigint) => void | Promise<void>;
  readonly metrics: PeerMetrics;
  /** If the message is rejected, sends the response and returns false. */
  readonly process: (exchange: Exchange, message: Message, dropped: (reason: string) => void) => boolean;
  /** The database could not be stored, or is unusable. Called before the response is sent. */
  readonly onRejected: (message: Message, error: Error) => void;
  /** Headers of every response. */
  readonly fields: HeaderFields;
}

export class SnapshotReceiver {
  readonly #parts: SnapshotReceiverParts;
  readonly #exchange: Exchange;
  readonly #startedMs: number;
  readonly #messageQueue = new ByteQueue();
  #messageBytes = -1;
  #message: Message | undefined;
  #file: SnapshotFile | undefined;
  #isFinished = false;

  constructor(parts: SnapshotReceiverParts, exchange: Exchange) {
    this.#parts = parts;
    this.#exchange = exchange;
    this.#startedMs = parts.platform.clock.monotonic();
  }

  /** Reads the body of the exchange, whose method and sender have been checked, and responds. */
  start(): void {
    this.#exchange.readBody({
      data: (view) => this.#data(view),
      end: () => void this.#end(),
      failed: (error) => void this.#connectionFailed(error),
    });
  }

  #data(view: Uint8Array): void {
    if (this.#isFinished) return;
    if (this.#file !== undefined) return this.#append(view);
    this.#messageQueue.push(view);
    this.#decodeMessage();
  }

  /** Decodes the Raft message that precedes the database. */
  #decodeMessage(): void {
    const queue = this.#messageQueue;
    try {
      if (this.#messageBytes < 0) {
        if (queue.length < 8) return;
        this.#messageBytes = queue.takeCounter();
        if (this.#messageBytes > snapshotMessageBytesMax) throw new SizeLimitError();
      }
      if (queue.length < this.#messageBytes) return;
      this.#message = decodeMessage(this.#messageBytes === 0 ? new Uint8Array(0) : queue.take(this.#messageBytes));
    } catch (error) {
      return this.#rejectMessage((error as Error).message);
    }
    this.#begin(this.#message, this.#messageBytes);
  }

  #rejectMessage(reason: string): void {
    this.#isFinished = true;
    this.#parts.log.warn("failed to decode Raft message", { ...this.#ids(), error: reason });
    this.#counters.receiveFailures++;
    this.#counters.snapshotReceiveFailures++;
    respondError(this.#exchange, 400, `failed to decode raft message (${reason})`, this.#parts.fields);
  }

  #begin(message: Message, messageBytes: number): void {
    const { log, platform, directory, fields, metrics } = this.#parts;
    this.#counters.receivedBytes += messageBytes;
    if (message.type !== MessageType.Snap || message.snapshot === undefined) {
      this.#isFinished = true;
      log.warn("unexpected Raft message type", { ...this.#ids(), "message-type": message.type });
      this.#counters.snapshotReceiveFailures++;
      return respondError(this.#exchange, 400, "wrong raft message type", fields);
    }
    this.#counters.snapshotsReceiving++;
    log.info("receiving database snapshot", {
      ...this.#ids(),
      "incoming-snapshot-index": this.#index,
      "incoming-snapshot-message-size-bytes": messageBytes,
      "incoming-snapshot-message-size": humanSize(messageBytes),
    });
    this.#file = new SnapshotFile(platform, directory, metrics.receivedDatabases, () => this.#progress());
    if (this.#messageQueue.length > 0) this.#append(this.#messageQueue.take(this.#messageQueue.length));
  }

  #append(chunk: Uint8Array): void {
    const file = this.#file;
    if (file === undefined) return;
    file.append(chunk);
    if (file.isFull && !this.#exchange.isPaused) this.#exchange.pause();
  }

  #progress(): void {
    const file = this.#file;
    if (file === undefined || this.#isFinished) return;
    if (file.error !== undefined) {
      void file.abandon();
      return this.#rejectDatabase(file.error);
    }
    if (!file.isFull && this.#exchange.isPaused) this.#exchange.resume();
  }

  async #end(): Promise<void> {
    if (this.#isFinished) return;
    const { log, platform, fields, process, checkDatabase } = this.#parts;
    const file = this.#file;
    const message = this.#message;
    if (file === undefined || message === undefined) {
      return this.#rejectMessage(this.#messageQueue.length === 0 ? "EOF" : "unexpected EOF");
    }
    try {
      await file.finish(this.#index, (path, index) => checkDatabase(path, index, message.from));
    } catch (error) {
      return this.#rejectDatabase(error as Error);
    }
    if (this.#isFinished) return; // a disk write failed meanwhile
    this.#markFinished();
    this.#counters.receivedBytes += file.size;
    const tookMs = platform.clock.monotonic() - this.#startedMs;
    const size = { bytes: file.size, size: humanSize(file.size) };
    log.info("saved database snapshot to disk", { "snapshot-index": this.#index, ...size });
    log.info("received and saved database snapshot", {
      ...this.#ids(),
      "incoming-snapshot-index": this.#index,
      "incoming-snapshot-size-bytes": file.size,
      "incoming-snapshot-size": humanSize(file.size),
      "download-took": formatDuration(tookMs),
    });
    const dropped = (reason: string): void => {
      this.#counters.snapshotReceiveFailures++;
      respondError(this.#exchange, 500, `failed to process raft message (${reason})`, fields);
    };
    if (!process(this.#exchange, message, dropped)) return;
    this.#counters.snapshotsReceived++;
    this.#counters.snapshotReceiveSeconds.observe(tookMs / 1000);
    this.#exchange.respond(204, fields);
  }

  #rejectDatabase(error: Error): void {
    if (!this.#isFinished && this.#message !== undefined) this.#parts.onRejected(this.#message, error);
    this.#saveFailed(error);
  }

  #saveFailed(error: Error): void {
    if (this.#isFinished) return;
    this.#markFinished();
    this.#parts.log.warn("failed to save incoming database snapshot", {
      ...this.#ids(),
      "incoming-snapshot-index": this.#index,
      error: error.message,
    });
    this.#counters.snapshotReceiveFailures++;
    respondError(this.#exchange, 500, `failed to save KV snapshot (${error.message})`, this.#parts.fields);
  }

  /** The sender disconnected during the transfer. */
  async #connectionFailed(error: Error): Promise<void> {
    if (this.#isFinished) return;
    const file = this.#file;
    if (file === undefined) {
      this.#rejectMessage(error.message);
    } else {
      this.#saveFailed(error);
      await file.abandon();
    }
  }

  #markFinished(): void {
    this.#isFinished = true;
    this.#counters.snapshotsReceiving--;
  }

  get #index(): number {
    return this.#message?.snapshot?.metadata.index ?? 0;
  }

  get #counters() {
    return this.#parts.metrics.of(this.#message?.from ?? 0n);
  }

  #ids(): Record<string, string> {
    return {
      "local-member-id": formatId(this.#parts.localId),
      "remote-snapshot-sender-id": formatId(this.#message?.from ?? 0n),
    };
  }
}
