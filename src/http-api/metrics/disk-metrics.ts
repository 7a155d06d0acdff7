/** Metrics of the database, the WAL and Raft snapshots, with the names of etcd 3.6. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";
import type { Member } from "../../server/contract/member.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerDiskMetrics(registry: MetricsRegistry, member: Member): void {
  const { backend, wal } = { backend: member.backend, wal: member.walMetrics };
  registry.gauge(
    "etcd_mvcc_db_total_size_in_bytes",
    "Total size of the underlying database physically allocated in bytes.",
    () => backend.size,
  );
  registry.gauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "Total size of the underlying database logically in use in bytes.",
    () => backend.sizeInUse,
  );
  registry.gauge(
    "etcd_mvcc_db_open_read_transactions",
    "The number of currently open read transactions",
    () => backend.openReaders,
  );
  registry.histogram(
    "etcd_disk_wal_fsync_duration_seconds",
    "The latency distributions of fsync called by WAL.",
    () => wal.fsyncSeconds,
  );
  registry.histogram(
    "etcd_disk_wal_write_duration_seconds",
    "The latency distributions of write called by WAL.",
    () => wal.writeSeconds,
  );
  registry.gauge("etcd_disk_wal_write_bytes_total", "Total number of bytes written in WAL.", () => wal.bytesWritten);
  registry.histogram(
    "etcd_disk_backend_commit_duration_seconds",
    "The latency distributions of commit called by backend.",
    () => backend.metrics.commitSeconds,
  );
  registry.gauge(
    "quorate_server_commit_age_seconds",
    "For how long the current database commit has been running; 0 without one.",
    () => backend.commitAgeMs / 1000,
  );
  registry.histogram(
    "etcd_debugging_disk_backend_commit_spill_duration_seconds",
    "The latency distributions of commit.spill called by bboltdb backend.",
    () => backend.metrics.mergeSeconds,
  );
  registry.histogram(
    "etcd_debugging_disk_backend_commit_write_duration_seconds",
    "The latency distributions of commit.write called by bboltdb backend.",
    () => backend.metrics.writeSeconds,
  );
  registry.histogram(
    "etcd_disk_backend_defrag_duration_seconds",
    "The latency distribution of backend defragmentation.",
    () => backend.metrics.defragmentSeconds,
  );
  registry.histogram(
    "etcd_disk_backend_snapshot_duration_seconds",
    "The latency distribution of backend snapshots.",
    () => backend.metrics.snapshotSeconds,
  );
  registry.gauge(
    "etcd_disk_defrag_inflight",
    "Whether or not defrag is active on the member. 1 means active, 0 means not.",
    () => (backend.isDefragmenting ? 1 : 0),
  );
}

/**
 * Always empty: quorate's commit has no rebalance phase, because pages are balanced as the writes are merged into the
 * tree.
 */
const noRebalance = new Histogram(exponentialBounds(0.001, 2, 14));

export function registerSnapshotMetrics(registry: MetricsRegistry, { snapMetrics, peerMetrics }: Member): void {
  const { receivedDatabases } = peerMetrics;
  registry.histogram(
    "etcd_snap_db_fsync_duration_seconds",
    "The latency distributions of fsyncing .snap.db file",
    () => receivedDatabases.fsyncSeconds,
  );
  registry.histogram(
    "etcd_snap_db_save_total_duration_seconds",
    "The total latency distributions of v3 snapshot save",
    () => receivedDatabases.saveSeconds,
  );
  registry.histogram(
    "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
    "The latency distributions of commit.rebalance called by bboltdb backend.",
    () => noRebalance,
  );
  registry.histogram(
    "etcd_debugging_snap_save_marshalling_duration_seconds",
    "The marshalling cost distributions of save called by snapshot.",
    () => snapMetrics.encodeSeconds,
  );
  registry.histogram(
    "etcd_debugging_snap_save_total_duration_seconds",
    "The total latency distributions of save called by snapshot.",
    () => snapMetrics.totalSeconds,
  );
  registry.histogram(
    "etcd_snap_fsync_duration_seconds",
    "The latency distributions of fsync called by snap.",
    () => snapMetrics.fsyncSeconds,
  );
}
