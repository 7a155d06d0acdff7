/**
 * The limits and intervals of the peer protocol. Those marked "etcd" match upstream (server/etcdserver/api/rafthttp),
 * and both sides rely on them.
 */
import { assert } from "../base/assert.ts";
import { connectionTimeoutMs } from "../http1/limits.ts";

/**
 * Timeout for the response to a stream request. A starting peer accepts connections but handles them only when it is
 * ready, in any order. A dial abandoned in the meantime would then replace the live one, and messages written to it
 * would be lost. etcd has no timeout; startup against a leaderless cluster takes seven seconds.
 */
export const streamResponseTimeoutMs = 10_000;
/** Maximum interval between link heartbeats on a stream. etcd uses a third of the timeout; rounding it down lets the timer be coalesced. */
export const linkHeartbeatMs = 1_600;
/** Minimum time between two connection attempts of one stream. etcd: `DialRetryFrequency`, 10 a second. */
export const redialMs = 100;
/** Shortest time between two TLS connection attempts to a peer that does not complete them. */
export const handshakeRetryMs = 1000;
/** Interval between liveness checks of connections. */
export const livenessCheckPeriodMs = 500;

/** Maximum messages queued for one stream. etcd: `streamBufSize`. */
export const streamQueueMax = 4096;
/** Maximum bytes queued for one stream, since a message may be a megabyte. etcd has no such limit. */
export const streamQueueBytesMax = 64 << 20;
/** Maximum size of one write to a stream, so that a slow link still shows progress. */
export const streamWriteBytesMax = 256 << 10;
/** A larger batch of forwarded proposals is split, because a message needs one buffer, which each of its entries retains. */
export const proposalBatchBytesMax = 1 << 20;
/** Maximum messages queued for the pipeline. etcd: `pipelineBufSize`. */
export const pipelineQueueMax = 64;
/** Maximum concurrent requests per pipeline. etcd: `connPerPipeline`. */
export const pipelineConcurrency = 4;
/** Larger pipeline messages get a new connection, because a request on a reused connection has a short timeout. */
export const pipelineReuseBytesMax = 16 << 10;
/** Timeout of a pipeline request. etcd has none and loses the worker until TCP times out. */
export const pipelineTimeoutMs = 10_000;

/** Maximum size of a message or entry on a stream or in a pipeline request. etcd: `readBytesLimit`. */
export const messageBytesMax = 512 << 20;
/** Maximum size of the Raft message that precedes a snapshot's database. etcd 3.6: `snapshotLimitByte`. */
export const snapshotMessageBytesMax = 64 << 20;
/**
 * Chunk sizes for reading and sending a snapshot's database. A chunk takes at least one iteration of the event loop, which on a
 * busy leader lasts milliseconds, so a fast link needs large ones. A slow link gets small ones, because stalls are timed per chunk.
 */
export const snapshotChunkBytes = { slowLink: 256 << 10, fastLink: 2 << 20 };
/** A link is fast once it has taken each chunk within this time, for more bytes than the buffers of sockets and proxies hold. */
export const snapshotFastLink = { chunkMs: 250, bytes: 32 << 20 };
/** The connection is paused when this many received snapshot bytes are waiting to be written to disk. */
export const snapshotWaitingBytesMax = 4 << 20;
/** A snapshot transfer is aborted, and its view of the database released, if the receiver reads nothing for this long. */
export const snapshotStallMs = 60_000;
/** Replaces {@link snapshotStallMs} if the snapshot's view is about to make writes fail. */
export const snapshotBlockingStallMs = 1000;
/** The delay after a rejected snapshot. A voter's is shorter, because the cluster tolerates one failure less meanwhile. */
export const snapshotBackoffMs = { first: 1000, voterMax: 30_000, learnerMax: 300_000 } as const;
/** How long a snapshot request waits for its error response during that delay. The sender's view of its database stays open. */
export const snapshotHoldMs = 5000;
/** The time that a peer is allowed for one pass over its database: 20 MB/s, as on a slow disk. */
export function databaseScanMs(databaseBytes: number): number {
  return Math.ceil(databaseBytes / 20_000);
}
/**
 * From the last byte of a snapshot to the response. Socket buffers drain and the receiver fsyncs the file: 15 seconds plus one
 * per 64 kB, at most five minutes. Then it indexes and hashes the copy, and waits for up to three witnesses in turn: five scans.
 * On a half-open connection, replication to the follower is paused for this long.
 */
export function snapshotResponseMs(databaseBytes: number): number {
  return Math.min(15_000 + Math.ceil(databaseBytes / 64), 5 * 60_000) + 5 * databaseScanMs(databaseBytes);
}

/** etcd: `proberInterval`; shorter than {@link connectionTimeoutMs}. */
export const probePeriodMs = 4000;
/**
 * How often the probe status is logged, while failing and otherwise. etcd: `statusErrorInterval`,
 * `statusMonitoringInterval`.
 */
export const probeReportFailingMs = 5000;
export const probeReportMs = 30_000;
/** Wall clock drift above this is logged as a warning, as in etcd. */
export const clockDriftMaxMs = 1000;

/** Maximum body of a forwarded lease request. etcd: `maxLeaseHTTPRequestSize`. */
export const leaseRequestBytesMax = 64 << 10;
/**
 * Maximum body of a response to a lease request, which may list every key of a lease. etcd: `maxLeaseHTTPResponseSize`.
 */
export const leaseResponseBytesMax = 100 << 20;
/** Maximum body of a hash request, normally a few bytes. etcd 3.7: `maxHashKVHTTPRequestSize`; 3.6 has no limit. */
export const hashRequestBytesMax = 64 << 10;
/** Maximum body of any other response. */
export const smallBodyBytesMax = 16 << 20;

assert(probePeriodMs < connectionTimeoutMs, "a probe keeps its connection alive");
assert(streamWriteBytesMax < streamQueueBytesMax, "a write fits into the queue");
