/**
 * etcd's peer transport (rafthttp): carries Raft messages between members over HTTP/1.1 on the peer URLs.
 *
 *     send ──► Peer ─┬─ streams that the peer dialed ──►            ◄── streams dialed locally ─┐
 *                    ├─ POST /raft ────────────────────►  network   ◄── POST /raft ─────────────┼─► receive
 *                    └─ POST /raft/snapshot ───────────►            ◄── POST /raft/snapshot ────┘
 *
 * The receiver of a stream dials it, so two members have four long-lived connections. Sending never blocks and every
 * queue is bounded; Raft retransmits lost messages. Source: etcd server/etcdserver/api/rafthttp.
 */
import { assert } from "../base/assert.ts";
import { formatId } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import type { Version } from "../membership/version.ts";
import { decodeMessage } from "../wire/raft/message-codec.ts";
import { RaftDecodeError } from "../wire/raft/reader.ts";
import { MessageType, NONE, type Message } from "../wire/raft/types.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";
import { DialPacer } from "./dial-pacer.ts";
import { HttpDialer } from "../http1/client.ts";
import type { Exchange, HeaderFields } from "../http1/server-connection.ts";
import {
  upstreamVersion,
  incompatibility,
  leaderLeaseFields,
  peerIdentityOf,
  peerUrlsField,
  tryParseId,
  unstartedField,
} from "./peer-headers.ts";
import { messageBytesMax } from "./limits.ts";
import { PeerMetrics } from "./metrics.ts";
import { Peer, typeName, type PeerLink, type StreamKind } from "./peer.ts";
import { Remote } from "./remote.ts";
import { onlyMethod, readWholeBody, respondError, type PeerServer } from "./server.ts";
import { SnapshotBackoff } from "./snapshot-backoff.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";
import type { LocalMember, PeerHandlers, PeerTransportOptions, SnapshotImage } from "./types.ts";
import { peerUrlOf } from "./url-picker.ts";

const removedText = "cannot process message from removed member";
const duplicateText = "another process with this member ID is connected";

/** Maximum number of senders that are not known members yet and still get responses. */
const remotesMax = 64;
/** How long a rejected duplicate is reported. While it runs, it dials several times a second. */
const duplicateReportMs = 5_000;

export class PeerTransport {
  readonly metrics = new PeerMetrics();
  readonly #platform: Platform;
  readonly #log: Logger;
  readonly #local: LocalMember;
  readonly #handlers: PeerHandlers;
  readonly #snapshotDirectory: string;
  readonly #checkDatabase: (path: string, index: number, senderId: bigint) => void | Promise<void>;
  readonly #dialer: HttpDialer;
  readonly #logLimiter: RateLimitedLogger;
  readonly #pacer: DialPacer;
  readonly #backoff: SnapshotBackoff;
  readonly #peers = new Map<bigint, Peer>();
  readonly #remotes = new Map<bigint, Remote>();
  readonly #flushing: Peer[] = [];
  /** Headers of every response from the Raft endpoints. */
  readonly #responseFields: HeaderFields;
  #isStopped = false;

  constructor(options: PeerTransportOptions) {
    this.#platform = options.platform;
    this.#log = options.platform.log.withCaller("peer/transport.ts");
    this.#local = options.local;
    this.#handlers = options.handlers;
    this.#snapshotDirectory = options.snapshotDirectory;
    this.#checkDatabase = options.checkDatabase ?? (() => undefined);
    this.#pacer = new DialPacer(options.platform.clock);
    this.#dialer = new HttpDialer({ ...options, dial: options.dial && this.#pacer.pace(options.dial) });
    this.#logLimiter = new RateLimitedLogger(options.platform.clock);
    this.#responseFields = [["X-Etcd-Cluster-Id", formatId(options.local.clusterId)]];
    this.#backoff = new SnapshotBackoff({
      clock: options.platform.clock,
      log: this.#log,
      localId: options.local.memberId,
      metrics: this.metrics,
      fields: this.#responseFields,
    });
  }

  /** Serves the raft endpoints on the peer port. */
  register(server: PeerServer): void {
    server.route("/raft", (exchange) => this.#servePipeline(exchange));
    server.route("/raft/stream/", (exchange) => this.#serveStream(exchange));
    server.route("/raft/snapshot", (exchange) => this.#serveSnapshot(exchange));
    server.route("/raft/probing", (exchange) => this.#serveProbe(exchange));
  }

  // ------------------------------------------------------------------------------------------------------ membership

  /**
   * Starts dialing a member and accepts its streams. A no-op for an existing peer.
   *
   * @param urls - valid peer URLs, at least one.
   */
  addPeer(peerId: bigint, urls: readonly string[]): void {
    assert(!this.#isStopped, "the transport is running");
    assert(peerId !== NONE, "a peer has an id");
    assert(peerId !== this.#local.memberId, "a member is not its own peer");
    if (this.#peers.has(peerId)) return;
    this.#remotes.get(peerId)?.stop();
    this.#remotes.delete(peerId);
    const parts = { ...this.#partsOf(peerId, urls), receive: this.#receive };
    this.#peers.set(peerId, new Peer(parts));
    this.#log.info("added remote peer", this.#ids(peerId, { "remote-peer-urls": urls }));
  }

  /** Allows responses to a cluster member whose addition this member has not applied yet. */
  addRemote(peerId: bigint, urls: readonly string[]): void {
    if (this.#isStopped || urls.length === 0 || peerId === this.#local.memberId || peerId === NONE) return;
    if (this.#peers.has(peerId) || this.#remotes.has(peerId) || this.#remotes.size >= remotesMax) return;
    this.#remotes.set(peerId, new Remote(this.#partsOf(peerId, urls)));
    this.#log.info("added new remote peer", this.#ids(peerId, { "remote-peer-urls": urls }));
  }

  updatePeer(peerId: bigint, urls: readonly string[]): void {
    const peer = this.#peers.get(peerId);
    if (peer === undefined) return;
    peer.update(urls);
    this.#log.info("updated remote peer", {
      "local-member-id": formatId(this.#local.memberId),
      "updated-remote-peer-id": formatId(peerId),
      "updated-remote-peer-urls": urls,
    });
  }

  /** Closes all connections to a member. It may be unknown, because entries are replayed at startup. */
  removePeer(peerId: bigint): void {
    const peer = this.#peers.get(peerId);
    const fields = {
      "local-member-id": formatId(this.#local.memberId),
      "removed-remote-peer-id": formatId(peerId),
    };
    if (peer === undefined) {
      this.#log.warn("skipped removing already removed peer", fields);
      return;
    }
    this.#peers.delete(peerId);
    peer.stop();
    this.#log.info("removed remote peer", fields);
  }

  removeAllPeers(): void {
    for (const peerId of this.#peers.keys()) this.removePeer(peerId);
  }

  /** Monotonic time at which the peer became active; undefined if it is inactive or unknown. */
  activeSince(peerId: bigint): number | undefined {
    return this.#peers.get(peerId)?.status.activeSinceMs;
  }

  /**
   * The version that an upstream etcd peer sent when it last connected. Undefined for a quorate peer, and before the
   * first connection.
   */
  upstreamVersion(peerId: bigint): Version | undefined {
    return this.#peers.get(peerId)?.upstreamVersion;
  }

  /** Empty for an unknown peer. */
  urlsOf(peerId: bigint): readonly string[] {
    return (this.#peers.get(peerId) ?? this.#remotes.get(peerId))?.urls ?? [];
  }

  /** Undefined for an unknown peer. */
  link(peerId: bigint): PeerLink | undefined {
    return this.#peers.get(peerId)?.link;
  }

  /** The number of reachable peers. */
  activePeers(): number {
    let count = 0;
    for (const peer of this.#peers.values()) if (peer.status.isActive) count++;
    return count;
  }

  // --------------------------------------------------------------------------------------------------------- sending

  /**
   * Sends messages. A message that does not fit in its queue is dropped, and its peer is reported unreachable. Pass all
   * messages of an event loop iteration in one call, so that each stream gets one write. Messages to unknown members
   * and to {@link NONE} are ignored. Snapshots use {@link sendSnapshot}.
   *
   * @param messages - must not be modified afterwards, nor their entries.
   */
  send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.to === NONE || !this.#backoff.maySend(message)) continue;
      assert(message.type !== MessageType.Snap, "a snapshot is sent with its database");
      const peer = this.#peers.get(message.to);
      if (peer === undefined) {
        this.#sendToRemote(message);
        continue;
      }
      peer.send(message);
      if (peer.needsFlush) continue;
      peer.needsFlush = true;
      this.#flushing.push(peer);
    }
    for (const peer of this.#flushing) {
      peer.needsFlush = false;
      peer.flush();
    }
    this.#flushing.length = 0;
  }

  /**
   * Sends a snapshot and its database. The outcome is reported through `reportSnapshot`.
   *
   * @param message - a MsgSnap that describes the same state as `image`.
   * @param image - the transport takes ownership and closes it.
   */
  sendSnapshot(message: Message, image: SnapshotImage): void {
    assert(message.type === MessageType.Snap, "the message that precedes a database is a snapshot");
    const peer = this.#peers.get(message.to);
    if (peer === undefined) {
      image.close(false);
      this.#handlers.reportSnapshot(message.to, false);
    } else {
      peer.sendSnapshot(message, image);
    }
  }

  /** Closes every connection and stops all timers. Afterwards nothing is received or reported. */
  stop(): Promise<void> {
    this.#isStopped = true;
    for (const remote of this.#remotes.values()) remote.stop();
    for (const peer of this.#peers.values()) peer.stop();
    this.#remotes.clear();
    this.#peers.clear();
    this.#dialer.close();
    this.#pacer.stop();
    this.#backoff.stop();
    return Promise.resolve();
  }

  #sendToRemote(message: Message): void {
    const remote = this.#remotes.get(message.to);
    if (remote !== undefined) {
      remote.send(message);
    } else if (this.#log.enabled("debug")) {
      this.#log.debug("ignored message send request; unknown remote peer target", {
        type: typeName(message.type),
        "unknown-target-peer-id": formatId(message.to),
      });
    }
  }

  #partsOf(peerId: bigint, urls: readonly string[]) {
    return {
      peerId,
      urls,
      local: this.#local,
      dialer: this.#dialer,
      log: this.#log,
      counters: this.metrics.of(peerId),
      handlers: this.#handlers,
    };
  }

  // ------------------------------------------------------------------------------------------------------- receiving

  /** Handles a message received on a stream. */
  readonly #receive = (message: Message): void => {
    const rejection = this.#rejectionReason(message);
    if (rejection !== undefined) {
      if (this.#logLimiter.shouldLog(`${rejection} ${message.from}`)) {
        this.#log.warn("failed to process Raft message", { error: rejection });
      }
      return;
    }
    if (this.#handlers.receive(message)) return;
    this.metrics.of(message.from).receiveFailures++;
    // There is no leader, or a transfer is in progress. The forwarding member reports the failure to its client.
    if (message.type === MessageType.Prop) {
      if (!this.#logLimiter.shouldLog(`proposal ${message.from}`)) return;
      return this.#log.warn("failed to process Raft message", { error: "raft proposal dropped" });
    }
    if (!this.#logLimiter.shouldLog(`full ${message.from}`)) return;
    this.#log.warn("dropped internal Raft message since receiving buffer is full (overloaded network)", {
      "message-type": typeName(message.type),
      "local-member-id": formatId(this.#local.memberId),
      from: formatId(message.from),
      "remote-peer-id": formatId(message.to),
    });
  };

  /** Passes a posted message to Raft. If it is rejected, sends the response and returns false. */
  readonly #process = (exchange: Exchange, message: Message, dropped: (reason: string) => void): boolean => {
    const rejection = this.#isStopped ? "stopped" : this.#rejectionReason(message);
    if (rejection === removedText) {
      // 403 makes the sender stop permanently, so it is used only for removed members.
      const fields: HeaderFields = [...this.#responseFields, ["Content-Type", "application/json"]];
      exchange.respond(403, fields, Buffer.from(JSON.stringify({ message: rejection })));
      return false;
    }
    if (rejection === undefined && this.#handlers.receive(message)) return true;
    dropped(rejection ?? "dropped");
    return false;
  };

  #rejectionReason({ from, to }: Message): string | undefined {
    if (this.#handlers.isRemoved(from)) {
      if (this.#logLimiter.shouldLog(`removed ${from}`)) {
        this.#log.warn("rejected Raft message from removed member", {
          "local-member-id": formatId(this.#local.memberId),
          "removed-member-id": formatId(from),
        });
      }
      return removedText;
    }
    if (to === this.#local.memberId) return undefined;
    if (this.#logLimiter.shouldLog(`mismatch ${from} ${to}`)) {
      this.#log.warn("rejected Raft message to mismatch member", {
        "local-member-id": formatId(this.#local.memberId),
        "mismatch-member-id": formatId(to),
      });
    }
    return "cannot process message to mismatch member";
  }

  // ------------------------------------------------------------------------------------------------------- endpoints

  #servePipeline(exchange: Exchange): void {
    if (!onlyMethod(exchange, "POST") || !this.#isCompatible(exchange, this.#responseFields)) return;
    this.#addSenderAsRemote(exchange);
    const { from } = peerIdentityOf(exchange);
    if (from !== undefined && this.urlsOf(from).length > 0) {
      this.#handlers.posted?.(from, exchange.field(unstartedField.toLowerCase()) === "true");
    }
    readWholeBody(exchange, messageBytesMax, (body) => {
      if (body === undefined) {
        this.#badMessage(exchange, "failed to read Raft message", "error reading raft message");
        return;
      }
      let message: Message;
      try {
        message = decodeMessage(body);
      } catch (error) {
        if (!(error instanceof RaftDecodeError)) throw error;
        this.#badMessage(exchange, "failed to unmarshal Raft message", "error unmarshalling raft message");
        return;
      }
      this.metrics.of(message.from).receivedBytes += body.length;
      const dropped = (): void => {
        this.metrics.of(message.from).receiveFailures++;
        respondError(exchange, 500, "error processing raft message", this.#responseFields);
      };
      if (this.#process(exchange, message, dropped)) exchange.respond(204, this.#responseFields);
    });
  }

  #badMessage(exchange: Exchange, log: string, text: string): void {
    const { from } = peerIdentityOf(exchange);
    if (this.#logLimiter.shouldLog(`${log} ${from}`)) {
      this.#log.warn(log, { "local-member-id": formatId(this.#local.memberId), error: text });
    }
    this.metrics.of(from ?? NONE).receiveFailures++;
    respondError(exchange, 400, text, this.#responseFields);
  }

  #serveSnapshot(exchange: Exchange): void {
    if (!onlyMethod(exchange, "POST") || !this.#isCompatible(exchange, this.#responseFields)) return;
    this.#addSenderAsRemote(exchange);
    if (this.#backoff.intercept(exchange)) return;
    const receiver = new SnapshotReceiver(
      {
        platform: this.#platform,
        log: this.#log,
        localId: this.#local.memberId,
        directory: this.#snapshotDirectory,
        checkDatabase: this.#checkDatabase,
        metrics: this.metrics,
        process: this.#process,
        onRejected: (message, error) => this.#backoff.noteRejected(message, error),
        fields: this.#responseFields,
      },
      exchange,
    );
    receiver.start();
  }

  #serveProbe(exchange: Exchange): void {
    const now = new Date(this.#platform.clock.now()).toISOString();
    const fields: HeaderFields = [["Content-Type", "text/plain; charset=utf-8"]];
    exchange.respond(200, fields, Buffer.from(`{"OK":true,"Now":"${now}"}\n`));
  }

  /** Handles a peer's request for a stream of this member's messages. */
  #serveStream(exchange: Exchange): void {
    if (!onlyMethod(exchange, "GET")) return;
    const fields: HeaderFields = [["X-Server-Version", this.#local.serverVersion], ...this.#responseFields];
    if (!this.#isCompatible(exchange, fields)) return;
    const [, endpoint, fromText] = /^\/raft\/stream\/(.*?)\/?([^/]*)$/.exec(exchange.path) ?? [];
    const kind = streamKinds[endpoint ?? ""];
    if (kind === undefined) return respondError(exchange, 404, "invalid path", fields);
    const from = tryParseId(fromText);
    if (from === undefined) {
      this.#rejectStream("failed to parse path into ID", { path: fromText });
      return respondError(exchange, 404, "invalid from", fields);
    }
    const sender = { "remote-peer-id-from": formatId(from) };
    if (this.#handlers.isRemoved(from)) {
      this.#rejectStream("rejected stream from remote peer because it was removed", sender);
      return respondError(exchange, 410, "removed member", fields);
    }
    const peer = this.#peers.get(from);
    if (peer === undefined) {
      this.addRemote(from, peerIdentityOf(exchange).peerUrls);
      if (this.#remotes.has(from)) this.#handlers.unknownPeerDialed?.(from);
      this.#rejectStream("failed to find remote peer in cluster", {
        ...sender,
        "cluster-id": formatId(this.#local.clusterId),
      });
      return respondError(exchange, 404, "error sender not found", fields);
    }
    const to = exchange.field("x-raft-to") ?? "";
    if (to !== formatId(this.#local.memberId)) {
      this.#rejectStream("ignored streaming request; ID mismatch", { ...sender, "remote-peer-id-header": to });
      return respondError(exchange, 412, "to field mismatch", fields);
    }
    peer.upstreamVersion = upstreamVersion(exchange);
    peer
      .writer(kind)
      .attach(exchange.stream([...fields, peerUrlsField(this.#local), ...leaderLeaseFields(this.#local)]));
    peer.advertisedUrls = peerIdentityOf(exchange).peerUrls;
    for (const url of peer.advertisedUrls) this.#pacer.release(peerUrlOf(url));
    this.#handlers.connectionChanged?.(from, "connected");
  }

  #rejectStream(message: string, fields: Record<string, unknown>): void {
    // During shutdown every peer is unknown, which is not worth logging.
    if (this.#isStopped || !this.#logLimiter.shouldLog(`${message} ${JSON.stringify(fields)}`)) return;
    const localId = formatId(this.#local.memberId);
    this.#log.warn(message, { "local-member-id": localId, "remote-peer-id-stream-handler": localId, ...fields });
  }

  #isCompatible(exchange: Exchange, fields: HeaderFields): boolean {
    const problem = incompatibility(exchange, this.#local, this.#log, this.#logLimiter) ?? this.#duplication(exchange);
    if (problem === undefined) return true;
    respondError(exchange, 412, problem, fields);
    return false;
  }

  /** The body for a 412 response, if the sender is a copy of a connected peer. */
  #duplication(exchange: Exchange): string | undefined {
    const { from, peerUrls } = peerIdentityOf(exchange);
    const peer = this.#peers.get(from ?? NONE);
    if (from === undefined || peer?.isDuplicate(peerUrls) !== true) return undefined;
    if (!peer.confirmDuplicate()) return duplicateText;
    this.metrics.of(from).duplicate = { peerUrls, untilMs: this.#platform.clock.monotonic() + duplicateReportMs };
    if (this.#logLimiter.shouldLog(`duplicate ${from}`)) {
      const urls = { "remote-peer-urls": this.urlsOf(from), "duplicate-peer-urls": peerUrls };
      this.#log.error("rejected a second process with the ID of a connected peer", this.#ids(from, urls));
    }
    return duplicateText;
  }

  #addSenderAsRemote(exchange: Exchange): void {
    const { from, peerUrls } = peerIdentityOf(exchange);
    if (from !== undefined) this.addRemote(from, peerUrls);
  }

  #ids(peerId: bigint, more: Record<string, unknown>): Record<string, unknown> {
    return { "local-member-id": formatId(this.#local.memberId), "remote-peer-id": formatId(peerId), ...more };
  }
}

const streamKinds: Readonly<Record<string, StreamKind>> = { msgapp: "append", message: "message" };
