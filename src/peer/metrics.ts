/** The peer transport's metrics: plain numbers that /metrics exports under etcd's names (etcd_network_*). */
import { exponentialBounds, Histogram } from "../base/histogram.ts";

/** Counters of one peer. */
export class PeerCounters {
  /** Gauge: 1 while the peer is reachable. */
  active = 0;
  disconnects = 0;
  sentBytes = 0;
  receivedBytes = 0;
  sendFailures = 0;
  receiveFailures = 0;
  snapshotsSent = 0;
  snapshotsSending = 0;
  snapshotSendFailures = 0;
  readonly snapshotSendSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
  snapshotsReceived = 0;
  snapshotsReceiving = 0;
  snapshotReceiveFailures = 0;
  /** Gauge: the delay after the last rejected snapshot, until this member makes progress. */
  snapshotBackoffSeconds = 0;
  readonly snapshotReceiveSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
  readonly roundTripSeconds = new Histogram(exponentialBounds(0.0001, 2, 16));
  /** Round-trip times of the last few probes, oldest first. */
  recentRoundTripsMs: number[] = [];
  /** Another process with this peer's ID, which counts as running until a monotonic time. */
  duplicate: { readonly peerUrls: readonly string[]; readonly untilMs: number } | undefined = undefined;
}

/** An unknown sender can claim any ID, so IDs beyond this number share one set of counters. */
const peersMax = 1024;

/** Timings of saving the databases received from a leader. */
export class ReceivedDatabaseMetrics {
  readonly fsyncSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** From the first byte until the file is durable under its final name. */
  readonly saveSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
}

export class PeerMetrics {
  readonly receivedDatabases = new ReceivedDatabaseMetrics();
  readonly #peers = new Map<bigint, PeerCounters>();
  readonly #overflow = new PeerCounters();

  /** Counters outlive the removal of their peer, as in etcd. */
  of(peerId: bigint): PeerCounters {
    const known = this.#peers.get(peerId);
    if (known !== undefined) return known;
    if (this.#peers.size >= peersMax) return this.#overflow;
    const counters = new PeerCounters();
    this.#peers.set(peerId, counters);
    return counters;
  }

  get peers(): ReadonlyMap<bigint, PeerCounters> {
    return this.#peers;
  }
}
