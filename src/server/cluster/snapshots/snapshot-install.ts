/**
 * Installs a snapshot received from the leader. The transport has already written its database to the snapshot
 * directory. It is persisted as a Raft snapshot and then replaces the running member's state.
 *
 *     database opened ──► leases, keys: taken from the verification, ───┬─► leases, keys, alarms, users, members
 *                         or else read in steps                         └─► watches catch up, peers are redialed
 *                                                                           all in one iteration
 *
 * While the new index is built the old state serves reads, and ticks, probes and peers are served. Both indexes are in
 * memory then. The switch itself takes one event loop iteration, so that no read sees half of it. Source: etcd
 * server/etcdserver/server.go, `applySnapshot`.
 */
import type { ShardedMap } from "../../../base/sharded-map.ts";
import { join } from "node:path";
import type { RoleAccess } from "../../../auth/role-access.ts";
import { promised } from "../../../base/promised.ts";
import { failpointsOff } from "../../../base/failpoints.ts";
import { CorruptionError } from "../../../base/corruption.ts";
import type { PreparedLeases } from "../../../lease/lessor.ts";
import type { PreparedStore } from "../../../mvcc/store.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import type { BackendReader } from "../../../storage/backend/bucket.ts";
import { readConsistentIndex } from "../../../storage/backend/schema.ts";
import { saveSnapshot, snapshotDatabaseName } from "../../../storage/snap/snap-files.ts";
import type { Snapshot } from "../../../wire/raft/types.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { Snapshotter } from "../../background/snapshotter.ts";
import { checkV2Keys } from "../../apply/v2-snapshot.ts";
import type { Peers } from "../peers.ts";
import type { Publication } from "../publication.ts";
import type { LoadedState, VerifiedState } from "./verified-state.ts";
import type { MemberState } from "../../apply/state.ts";

/** etcd's log messages for the remaining state, which is replaced in one step. */
const restoredParts = [
  "restored lease store",
  "restored alarm store",
  "restored auth store",
  "restored cluster configuration",
];

export interface SnapshotInstallParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly snapshotter: Snapshotter;
  readonly peers: Peers;
  readonly publication: Publication;
  readonly verified: VerifiedState;
}

interface Prepared {
  readonly roles: ShardedMap<string, RoleAccess>;
  readonly leases: PreparedLeases;
  readonly store: PreparedStore;
}

export class SnapshotInstall {
  isInstalling = false;
  onInstalled: (() => void) | undefined = undefined;
  readonly #parts: SnapshotInstallParts;

  constructor(parts: SnapshotInstallParts) {
    this.#parts = parts;
  }

  /** Writes the snapshot file, then its record into the WAL. @throws {StartError} if it holds v2 keys, which this member would lose. */
  async save(snapshot: Snapshot): Promise<void> {
    const { platform, bootstrapped, log, config } = this.#parts.base;
    const { disk, failpoints = failpointsOff } = platform;
    const { dirs, wal } = bootstrapped;
    const { index, term, confState } = snapshot.metadata;
    await failpoints.raftBeforeSaveSnap?.pass();
    await saveSnapshot(disk, dirs.snapDir, snapshot);
    checkV2Keys(snapshot, { snapDir: dirs.snapDir, log, skips: config.skipsV2KeysCheck });
    await failpoints.raftBeforeWALSaveSnaphot?.pass();
    await promised((done) => wal.saveSnapshot({ index, term, confState }, done));
    log.info("applied incoming Raft snapshot", { "snapshot-index": index });
    await failpoints.raftAfterSaveSnap?.pass();
  }

  /** @throws {CorruptionError} if the database file is missing or older than the snapshot. */
  async install(snapshot: Snapshot): Promise<void> {
    this.isInstalling = true;
    try {
      await this.#install(snapshot);
    } finally {
      this.isInstalling = false;
    }
  }

  async #install({ metadata }: Snapshot): Promise<void> {
    const { state, base } = this.#parts;
    const { log, applied, platform, bootstrapped } = base;
    const { disk, failpoints = failpointsOff } = platform;
    const { dirs, wal } = bootstrapped;
    const fields = { "current-applied-index": applied.index, "incoming-leader-snapshot-index": metadata.index };
    const path = join(dirs.snapDir, snapshotDatabaseName(metadata.index));
    log.info("applying snapshot", { ...fields, "incoming-leader-snapshot-term": metadata.term });
    const file = await disk.statAsync(path);
    if (file === undefined) throw new CorruptionError({ path }, "the database file of a received snapshot is missing");
    const loaded = this.#parts.verified.take(metadata.index, file);
    await failpoints.applyBeforeOpenSnapshot?.pass();
    await state.backend.replaceBy(
      path,
      (reader) => this.#prepare(reader, path, metadata.index, loaded),
      ({ store, leases, roles }) => {
        failpoints.applyAfterOpenSnapshot?.hit();
        state.consistentIndex.reload();
        const revisionBefore = state.store.currentRevision;
        state.lessor.adopt(leases);
        state.store.adopt(store);
        state.alarms.reload();
        state.auth.reload(roles);
        state.membership.reload();
        for (const part of restoredParts) log.info(part);
        applied.resetToSnapshot(metadata);
        this.onInstalled?.();
        this.#notify(metadata.index, revisionBefore);
      },
    );
    wal.releaseTo(metadata.index);
    await failpoints.raftAfterWALRelease?.pass();
    log.info("applied snapshot", fields);
    const summary = `Installed the leader's snapshot at index ${metadata.index}`;
    base.events.record({ kind: "repair", level: "notable", summary });
  }

  /**
   * Call in the event loop iteration that installs the snapshot.
   *
   * @param revisionBefore - the store's previous revision.
   */
  #notify(index: number, revisionBefore: number): void {
    const { snapshotter, peers, publication, state, base } = this.#parts;
    const { lifecycle, consensus, applied, bootstrapped } = base;
    snapshotter.installed(index);
    peers.reset();
    lifecycle.onReloaded?.(revisionBefore);
    consensus.reads.release(index);
    applied.release();
    publication.snapshotInstalled();
    if (state.membership.isRemoved(bootstrapped.memberId)) lifecycle.removed();
  }

  /** Reads what `loaded` lacks of the new database, in steps, while the old state serves reads and peers. */
  async #prepare(
    reader: BackendReader,
    path: string,
    index: number,
    loaded: LoadedState | undefined,
  ): Promise<Prepared> {
    const { state, base } = this.#parts;
    const { log, platform } = base;
    const databaseIndex = readConsistentIndex(reader);
    log.info("applySnapshot: opened snapshot backend", { "consistent-index": databaseIndex, "snapshot-index": index });
    if (databaseIndex < index) {
      throw new CorruptionError({ path }, `is at index ${databaseIndex}, but its snapshot is at index ${index}`);
    }
    log.info("restoring mvcc store");
    const { clock, failpoints } = platform;
    const roles = await slicerOf(clock).run("snapshot installation", state.auth.prepare(reader));
    const leases = loaded?.leases ?? (await slicerOf(clock).run("snapshot installation", state.lessor.prepare(reader)));
    const store = await slicerOf(clock).run("snapshot installation", state.store.prepare(reader, leases, loaded?.keys));
    log.info("restored mvcc store", { "consistent-index": databaseIndex });
    // The switch itself is synchronous, so its failpoint is evaluated in advance.
    await failpoints?.applyAfterOpenSnapshot?.prepare();
    return { leases, roles, store };
  }
}
