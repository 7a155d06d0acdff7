/**
 * Every limit and period of the peer protocol, with its reason. Those marked "etcd" are etcd's own
 * (server/etcdserver/api/rafthttp); both sides count on them.
 */
import { assert } from "../base/assert.ts";
import { connectionTimeoutMs } from "../http1/limits.ts";

/**
 * Timeout for the response to a stream request. A starting peer accepts connections but handles them only when it is
 * ready, in any order. A dial abandoned in the meantime would then replace the live one, and messages written to it
 * would be lost. etcd has no timeout; startup against a leaderless cluster takes seven seconds.
 */
export const streamAnswerMs = 10_000;
/** Maximum interval between link heartbeats on a stream. etcd uses a third of the timeout. */
export const linkHeartbeatMs = connectionTimeoutMs / 3;
/** Shortest time between two attempts of one stream to connect. etcd: `DialRetryFrequency`, 10 a second. */
export const redialMs = 100;
/** Shortest time between two TLS connection attempts to a peer that does not complete them. */
export const handshakeRetryMs = 1000;
/** Interval between liveness checks of connections. */
export const watchPeriodMs = 500;

/** Messages that wait for one stream. etcd: `streamBufSize`. */
export const streamQueueMax = 4096;
/** Bytes of the messages that wait for one stream; etcd has no such limit, and a message may be a megabyte. */
export const streamQueueBytesMax = 64 << 20;
/** Most bytes of one write to a stream, so that a slow link still shows progress. */
export const streamWriteBytesMax = 256 << 10;
/** Messages that wait for the pipeline. etcd: `pipelineBufSize`. */
export const pipelineQueueMax = 64;
/** Maximum concurrent requests per pipeline. etcd: `connPerPipeline`. */
export const pipelineConcurrency = 4;
/** Larger pipeline messages get a new connection, because a request on a reused connection has a short timeout. */
export const pipelineReuseBytesMax = 16 << 10;
/** Timeout of a pipeline request. etcd has none and loses the worker until TCP times out. */
export const pipelineTimeoutMs = 10_000;

/** One message or entry on a stream or in a pipeline request. etcd: `readBytesLimit`. */
export const messageBytesMax = 512 << 20;
/** The message in front of a snapshot's database. etcd 3.6: `snapshotLimitByte`. */
export const snapshotMessageBytesMax = 64 << 20;
/** Piece in which a snapshot's database is read and sent. */
export const snapshotPieceBytes = 256 << 10;
/** Received snapshot bytes that wait for the disk before the connection is paused. */
export const snapshotWaitingBytesMax = 4 << 20;
/** A snapshot whose receiver takes nothing for this long is given up, and its view of the database released. */
export const snapshotStallMs = 60_000;
/** ... or for this long, if its view is about to make writes fail. */
export const snapshotBlockingStallMs = 1000;
/**
 * From the last byte of a snapshot to the response, while socket buffers drain and the receiver fsyncs the file: 15 seconds plus
 * one per 64 kB, at most five minutes. On a half-open connection, replication to the follower is paused for this long.
 */
export function snapshotResponseMs(databaseBytes: number): number {
  return Math.min(15_000 + Math.ceil(databaseBytes / 64), 5 * 60_000);
}

/** etcd: `proberInterval`; shorter than {@link connectionTimeoutMs}. */
export const probePeriodMs = 4000;
/** How often the state of a probe is looked at: while it fails, and otherwise. etcd: `statusErrorInterval`, `statusMonitoringInterval`. */
export const probeReportFailingMs = 5000;
export const probeReportMs = 30_000;
/** Difference of the wall clocks that is worth a warning. etcd. */
export const clockDriftMaxMs = 1000;

/** Body of a forwarded lease request. etcd: `maxLeaseHTTPRequestSize`. */
export const leaseRequestBytesMax = 64 << 10;
/**
 * Maximum body of a response to a lease request, which may list every key of a lease. etcd: `maxLeaseHTTPResponseSize`.
 */
export const leaseResponseBytesMax = 100 << 20;
/** Body of a request for hashes, a few bytes. etcd 3.7: `maxHashKVHTTPRequestSize`; 3.6 has no limit. */
export const hashRequestBytesMax = 64 << 10;
/** Maximum body of any other response. */
export const smallBodyBytesMax = 16 << 20;

assert(probePeriodMs < connectionTimeoutMs, "a probe keeps its connection alive");
assert(streamWriteBytesMax < streamQueueBytesMax, "a write fits into the queue");
