/**
 * One peer and the channels to it.
 *
 *     App                ─► append stream  ┐ the first that is attached,
 *     App, all others    ─► message stream ┘ else the pipeline
 *     Snap               ─► snapshot sender
 *
 * Every channel has a bounded queue. Messages that do not fit are dropped and reported to the Raft core, so a slow or
 * dead peer uses no extra memory and delays nothing. Source: etcd rafthttp/peer.go.
 */
import type { Version } from "../membership/version.ts";
import { formatId } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import { MessageType, type Message } from "../wire/raft/types.ts";
import { AppendDecoder, AppendEncoder } from "./append-codec.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";
import { MessageDecoder, MessageEncoder } from "./message-codec.ts";
import type { HttpDialer } from "../http1/client.ts";
import type { PeerCounters } from "./metrics.ts";
import type { ResponseHead } from "../http1/head.ts";
import { announcedLeaderLeaseMs, announcedPeerUrls } from "./peer-headers.ts";
import { PeerStatus } from "./peer-status.ts";
import { Pipeline } from "./pipeline.ts";
import { Prober } from "./prober.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import { StreamReader } from "./stream-reader.ts";
import { StreamWriter } from "./stream-writer.ts";
import type { LocalMember, PeerHandlers, SnapshotImage } from "./types.ts";
import { UrlPicker } from "./url-picker.ts";

/** The two stream types. Each member dials both to each peer. */
export type StreamKind = "append" | "message";

export interface PeerParts {
  readonly peerId: bigint;
  readonly urls: readonly string[];
  readonly local: LocalMember;
  readonly dialer: HttpDialer;
  readonly log: Logger;
  readonly counters: PeerCounters;
  readonly handlers: PeerHandlers;
  /** Called for each message received on a stream. */
  readonly receive: (message: Message) => void;
}

/** The state of the connections with a peer, for diagnosis. */
export interface PeerLink {
  /** A stream that the peer dialed is open. */
  readonly hasInbound: boolean;
  /** The peer has dialed this process at some time. */
  readonly hadInbound: boolean;
  /** A stream that this member dialed is open. */
  readonly hasOutbound: boolean;
  readonly receivedBytes: number;
  readonly isReceivingSnapshot: boolean;
  readonly snapshotReceiveFailures: number;
  readonly dialError: string | undefined;
  /** Why the last snapshot transfer to the peer failed. */
  readonly snapshotError: string | undefined;
}

const streamNames = { append: "stream MsgApp v2", message: "stream Message" } as const;

export class Peer {
  readonly status: PeerStatus;
  /** See {@link PeerTransport.upstreamVersion}. */
  upstreamVersion: Version | undefined = undefined;
  /** The peer URLs advertised with the latest stream. Empty once a stream from the peer ends, because the process may be gone. */
  advertisedUrls: readonly string[] = [];
  /** In the transport's list of peers to flush. */
  needsFlush = false;
  readonly #parts: PeerParts;
  readonly #picker: UrlPicker;
  readonly #writers: Readonly<Record<StreamKind, StreamWriter>>;
  readonly #readers: readonly StreamReader[];
  readonly #pipeline: Pipeline;
  readonly #snapshots: SnapshotSender;
  readonly #logLimiter: RateLimitedLogger;
  #prober: Prober;
  /** A failure was not reported, so the next stream that this member opens is. */
  #hasUnreportedFailure = false;
  #hadInbound = false;
  /** Never set behind a proxy that removes the header, where a redial would not help. */
  #hasForgottenUrls = false;
  /** The bytes received from the peer when a duplicate was last rejected. */
  #bytesAtDuplicate = Infinity;

  constructor(parts: PeerParts) {
    const { peerId, dialer, log, counters, local, handlers } = parts;
    log.info("starting remote peer", { "remote-peer-id": formatId(peerId) });
    this.#parts = parts;
    this.#picker = new UrlPicker(parts.urls);
    this.#logLimiter = new RateLimitedLogger(dialer.clock);
    this.status = new PeerStatus({ peerId, clock: dialer.clock, log, counters });
    this.status.onActivated = () => handlers.becameReachable?.(peerId);
    this.status.onFailure = (action) => this.#failed(action);
    const pipelineParts = {
      local,
      peerId,
      dialer,
      log,
      logLimiter: this.#logLimiter,
      picker: this.#picker,
      status: this.status,
      counters,
      handlers,
    };
    this.#pipeline = new Pipeline(pipelineParts);
    this.#snapshots = new SnapshotSender(pipelineParts);
    this.#writers = { append: this.#makeWriter("append"), message: this.#makeWriter("message") };
    this.#readers = [this.#makeReader("append"), this.#makeReader("message")];
    this.#prober = new Prober(parts);
    log.info("started remote peer", { "remote-peer-id": formatId(peerId) });
  }

  get urls(): readonly string[] {
    return this.#picker.texts;
  }

  get link(): PeerLink {
    return {
      hasInbound: this.#writers.append.isAttached || this.#writers.message.isAttached,
      hadInbound: this.#hadInbound,
      hasOutbound: this.#readers.some((reader) => reader.isEstablished),
      receivedBytes: this.#parts.counters.receivedBytes,
      isReceivingSnapshot: this.#parts.counters.snapshotsReceiving > 0,
      snapshotReceiveFailures: this.#parts.counters.snapshotReceiveFailures,
      dialError: this.#readers.find((reader) => reader.dialError !== undefined)?.dialError,
      snapshotError: this.#snapshots.lastError,
    };
  }

  /**
   * Whether a sender with this peer's ID is another process: it advertises none of the peer's URLs, while a process that does
   * is connected in both directions. Its stream would displace that process's, and Raft would take its acknowledgements for theirs.
   */
  isDuplicate(senderUrls: readonly string[]): boolean {
    const { urls, link } = this;
    const isRegistered = (advertised: readonly string[]): boolean => advertised.some((url) => urls.includes(url));
    const isConnected = link.hasInbound && link.hasOutbound && isRegistered(this.advertisedUrls);
    return isConnected && senderUrls.length > 0 && !isRegistered(senderUrls);
  }

  /** Call for each rejection. Only data received between two rejections shows that the connected process has not lost power. */
  confirmDuplicate(): boolean {
    const before = this.#bytesAtDuplicate;
    this.#bytesAtDuplicate = this.#parts.counters.receivedBytes;
    return this.#bytesAtDuplicate > before;
  }

  /** Queues a message. Stream messages are written by {@link flush}. */
  send(message: Message): void {
    const writer = this.#writerFor(message);
    if (writer === undefined ? this.#pipeline.push(message) : writer.push(message)) return;
    const { peerId, handlers, counters } = this.#parts;
    handlers.reportUnreachable(peerId);
    counters.sendFailures++;
    this.#logDropped(message, writer === undefined ? "pipeline" : "stream");
  }

  flush(): void {
    this.#writers.append.flush();
    this.#writers.message.flush();
  }

  sendSnapshot(message: Message, image: SnapshotImage): void {
    void this.#snapshots.send(message, image);
  }

  /** The writer to which an incoming stream request is attached: see {@link StreamWriter.attach}. */
  writer(kind: StreamKind): StreamWriter {
    this.#hadInbound = true;
    return this.#writers[kind];
  }

  update(urls: readonly string[]): void {
    this.#picker.update(urls);
    this.#prober.stop();
    this.#prober = new Prober({ ...this.#parts, urls });
  }

  stop(): void {
    const { log, peerId } = this.#parts;
    log.info("stopping remote peer", { "remote-peer-id": formatId(peerId) });
    this.#writers.append.stop();
    this.#writers.message.stop();
    this.#pipeline.stop();
    this.#snapshots.stop();
    for (const reader of this.#readers) reader.stop();
    this.#prober.stop();
    this.status.retire();
    log.info("stopped remote peer", { "remote-peer-id": formatId(peerId) });
  }

  /**
   * While the message stream is attached, messages reach only the process that dialed it, even if the peer's URL refuses
   * connections. But after a read timeout, that stream is probably half-open.
   */
  #failed(action: string): void {
    const { peerId, handlers } = this.#parts;
    this.#hasUnreportedFailure = action !== "read" && this.#writers.message.isAttached;
    if (!this.#hasUnreportedFailure) handlers.connectionChanged?.(peerId, action === "dial" ? "down" : "lost");
  }

  #streamOpened(head: ResponseHead): void {
    const { peerId, handlers } = this.#parts;
    const urls = announcedPeerUrls(head);
    if (urls.length > 0) this.advertisedUrls = urls;
    // Other programs advertise their URLs only when they dial. Appends use the message stream until the peer has redialed.
    const { append } = this.#writers;
    if (this.#hasForgottenUrls && this.advertisedUrls.length === 0 && append.isAttached) append.stop();
    this.#hasForgottenUrls = false;
    handlers.streamOpened?.(peerId, announcedLeaderLeaseMs(head));
    if (this.#hasUnreportedFailure) handlers.connectionChanged?.(peerId, "connected");
    this.#hasUnreportedFailure = false;
  }

  #streamEnded(): void {
    this.#hasForgottenUrls ||= this.advertisedUrls.length > 0;
    this.advertisedUrls = [];
    this.#bytesAtDuplicate = Infinity;
    this.#parts.handlers.streamEnded?.(this.#parts.peerId);
  }

  #writerFor({ type }: Message): StreamWriter | undefined {
    const { append, message } = this.#writers;
    if (type === MessageType.App && append.isAttached) return append;
    return message.isAttached ? message : undefined;
  }

  #makeWriter(kind: StreamKind): StreamWriter {
    const { local, peerId, dialer, log, counters, handlers } = this.#parts;
    return new StreamWriter({
      localId: local.memberId,
      peerId,
      name: streamNames[kind],
      makeEncoder: () => (kind === "append" ? new AppendEncoder() : new MessageEncoder()),
      clock: dialer.clock,
      log,
      status: this.status,
      counters,
      reportUnreachable: (id) => handlers.reportUnreachable(id),
    });
  }

  #makeReader(kind: StreamKind): StreamReader {
    const { local, peerId, dialer, log, counters, handlers } = this.#parts;
    return new StreamReader({
      local,
      peerId,
      name: streamNames[kind],
      endpoint: kind === "append" ? "/raft/stream/msgapp" : "/raft/stream/message",
      makeDecoder: () => (kind === "append" ? new AppendDecoder(local.memberId, peerId) : new MessageDecoder()),
      dialer,
      log,
      picker: this.#picker,
      status: this.status,
      counters,
      receive: this.#parts.receive,
      opened: (head) => this.#streamOpened(head),
      ended: () => this.#streamEnded(),
      handlers,
    });
  }

  #logDropped({ type, from }: Message, channel: string): void {
    if (!this.#logLimiter.shouldLog(channel)) return;
    this.#parts.log.warn("dropped internal Raft message since sending buffer is full", {
      "message-type": typeName(type),
      "local-member-id": formatId(this.#parts.local.memberId),
      from: formatId(from),
      "remote-peer-id": formatId(this.#parts.peerId),
      "remote-peer-name": channel,
      "remote-peer-active": this.status.isActive,
    });
  }
}

/** The type's name in Raft logs, such as `MsgApp`. */
export function typeName(type: number): string {
  for (const [name, value] of Object.entries(MessageType)) if (value === type) return `Msg${name}`;
  return String(type);
}
