/**
 * Opens a data directory and returns everything that the member runs on. A new directory gets a WAL that bootstraps the
 * cluster. An existing one is recovered:
 *
 *     WAL snapshot records ──► newest matching .snap ──► WAL from there: IDs, HardState, entries
 *                                     │                          │
 *     database: consistent index  ────┴──── are reconciled ──────┘
 *
 * In both cases Raft then starts with the snapshot's configuration and emits every committed entry after it, and the
 * entries above the consistent index are applied. The oldest entries of a long WAL are skipped (skipped-entries.ts).
 * Source: etcd server/etcdserver/bootstrap.go.
 */
import { join } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import { promised } from "../../base/promised.ts";
import { messageOf } from "../../base/errors.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import { humanSize } from "../../base/human-size.ts";
import { formatId, type ClusterMember, memberToText } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import { IndexLoader } from "../../mvcc/index-loader.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { MemoryStorage } from "../../raft/memory-storage.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { RowsAtOpen } from "../../storage/backend/rows-at-open.ts";
import { readStorageVersion, readConsistentIndex } from "../../storage/backend/schema.ts";
import type { DataDirLock } from "./data-dir-lock.ts";
import { snapshotDatabaseName } from "../../storage/snap/snap-files.ts";
import type { WalSnapshot } from "../../storage/wal/wal-snapshot.ts";
import { type OpenedWal, Wal, type WalOptions } from "../../storage/wal/wal.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import type { Entry, HardState, Snapshot } from "../../wire/raft/types.ts";
import { BOOTSTRAP_TERM } from "../cluster/identity/log-history.ts";
import type { Bootstrapped, DataDir } from "../contract/bootstrapped.ts";
import type { MemberConfig } from "../contract/config.ts";
import { checkV2Keys } from "../apply/v2-snapshot.ts";
import { checkBackend, checkLog, membersAt } from "./bootstrap-checks.ts";
import { continueFromDatabase } from "./continue-from-database.ts";
import { isWalInDataDirRoot, openDataDir, throwMissingWal } from "./data-dir.ts";
import { type FoundHistory, type History, completeHistory, saveForced, SurvivingLog } from "./force-new-cluster.ts";
import { dropFormerMembers } from "./former-members.ts";
import {
  checkAdvertised,
  type InitialCluster,
  initialCluster,
  ownMember,
  rejectDuplicateUrls,
} from "./initial-cluster.ts";
import { joinCluster, rejectIfBootstrapped } from "./join-cluster.ts";
import { repairOverwrittenWal } from "./repair-overwritten-wal.ts";
import { logRecoveredMembership } from "./recovered-membership.ts";
import { LostDatabaseError, MemberLookupError, StartError } from "../contract/start-error.ts";
import { WalMetrics } from "../contract/wal-metrics.ts";
import { markers } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import { chooseSkip, firstPass, startAfterSkipped } from "./skipped-entries.ts";
import { completeRestoredDatabase, readConfChanges } from "./restored-database.ts";
import { readStoredLog, type StoredLog } from "./stored-log.ts";
import { checkV2Entries } from "./v2-wal-check.ts";

/** Larger requests can delay heartbeats and elections. etcd warns above this size. */
const REQUEST_BYTES_RECOMMENDED_MAX = 10 * 1024 * 1024;

interface Context {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly dirs: DataDir;
  readonly lock: DataDirLock;
  readonly onFatal: (error: Error) => void;
  readonly walMetrics: WalMetrics;
}

/**
 * @param onFatal - called if a backend write fails.
 * @throws {StartError} or {CorruptionError}: the member must not start; all opened files are closed.
 */
export async function bootstrap(
  config: MemberConfig,
  platform: Platform,
  lock: DataDirLock,
  onFatal: (error: Error) => void,
): Promise<Bootstrapped> {
  const log = platform.log.withCaller("server/bootstrap/bootstrap.ts");
  if (config.maxRequestBytes > REQUEST_BYTES_RECOMMENDED_MAX) {
    log.warn("exceeded recommended request limit", {
      "max-request-bytes": config.maxRequestBytes,
      "max-request-size": humanSize(config.maxRequestBytes),
      "recommended-request-bytes": REQUEST_BYTES_RECOMMENDED_MAX,
      "recommended-request-size": humanSize(REQUEST_BYTES_RECOMMENDED_MAX),
    });
  }
  const dirs = await openDataDir(platform.disk, log, config);
  const context = { config, platform, log, dirs, lock, onFatal, walMetrics: new WalMetrics() };
  if (!dirs.hasWal) return startNew(context);
  await repairOverwrittenWal(context);
  return restart(context);
}

/** Starts a member that has never run. */
async function startNew(context: Context): Promise<Bootstrapped> {
  const { config, platform, log, dirs } = context;
  const cluster = await resolveCluster(context);
  const { backend, indexLoader } = await openBackend(context);
  try {
    // A restored database needs no WAL: it has applied only bootstrap entries, which are written again.
    if (readConsistentIndex(backend) > cluster.entries.length) throwMissingWal(dirs.backendPath, dirs.walDir);
    const membership = Membership.open(backend, config.maxLearners);
    checkBackend(backend, { membership, requestedVersion: config.requestedVersion, path: dirs.backendPath });
    await completeRestoredDatabase({ backend, membership }, cluster.entries, log);
    await defragmentAboveThreshold(backend, config.bootstrapDefragThresholdMegabytes, log);
    const { memberId, clusterId, hardState, entries } = cluster;
    const metadata = Metadata.encode({ NodeID: memberId, ClusterID: clusterId }).finish();
    const wal = await Wal.create(platform.disk, dirs.walDir, metadata, walOptions(context));
    if (entries.length > 0) await save(wal, hardState, entries);
    log.info("starting local member", idFields(cluster));
    return {
      dirs,
      memberId,
      clusterId,
      backend,
      indexLoader,
      lock: context.lock,
      wal,
      hardState,
      walMetrics: context.walMetrics,
      membership,
      storage: memoryStorage(undefined, hardState, entries),
      replayTable: membersAt(undefined, dirs.snapDir),
      savedSnapshot: { index: 0, term: 0 },
      skipped: { sizes: [], terms: [], checksums: [] },
      remotes: cluster.remotes,
    };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

interface ResolvedCluster extends InitialCluster {
  readonly remotes: readonly ClusterMember[];
}

/** The cluster to bootstrap, or a running cluster that expects this member. */
async function resolveCluster({ config, platform, log }: Context): Promise<ResolvedCluster> {
  const found = await lookUpMembers(config);
  if (found.initialClusterState === "existing") return joinCluster(found, platform);
  ownMember(found);
  await checkAdvertised(found, { resolver: platform.resolver, clock: platform.clock, log });
  await rejectIfBootstrapped(found, platform, initialCluster(found).memberId);
  return { ...initialCluster(await register(found, log)), remotes: [] };
}

/** @throws {StartError} when the other members cannot be found. */
async function lookUpMembers(config: MemberConfig): Promise<MemberConfig> {
  const { discovery } = config;
  if (discovery?.kind !== "lookup") return config;
  try {
    return { ...config, initialCluster: await discovery.members() };
  } catch (cause) {
    const reason = messageOf(cause);
    const Failure = cause instanceof MemberLookupError ? MemberLookupError : StartError;
    throw new Failure(`error setting up initial cluster: ${reason}`, { cause });
  }
}

/** Registers this member with the discovery service and waits for the other initial members. */
async function register(config: MemberConfig, log: Logger): Promise<MemberConfig> {
  const { discovery } = config;
  if (discovery?.kind !== "registry") return config;
  if (discovery.version === 2) log.warn("V2 discovery is deprecated!");
  else log.info("Bootstrapping cluster using v3 discovery.");
  const { memberId } = initialCluster(config);
  const initialMembers = await discovery.join(memberId, ownMember(config));
  rejectDuplicateUrls(initialMembers, "discovery");
  const found = { ...config, initialCluster: initialMembers };
  // Members with the same name would be merged into one with the URLs of both.
  if (initialCluster(found).memberId === memberId) return found;
  throw new StartError(`another member registered as ${JSON.stringify(config.name)}; give each a unique --name`);
}

/** Restarts a member from its data directory. */
async function restart(context: Context): Promise<Bootstrapped> {
  const { config, platform, log, dirs } = context;
  if (config.discovery?.kind === "registry") {
    log.warn("discovery token is ignored since cluster already initialized; valid logs are found", {
      "wal-dir": dirs.walDir,
    });
  }
  // A forced new cluster is built from all entries.
  const firstSkip = config.forceNewCluster ? undefined : firstPass(config);
  const initial = readStoredLog(context, firstSkip);
  if (initial.read.from.index === 0) log.info("No snapshot found. Recovering WAL from scratch!");
  if (initial.snapshot !== undefined) {
    checkV2Keys(initial.snapshot, { snapDir: dirs.snapDir, log, skips: config.skipsV2KeysCheck });
  }
  const { backend, indexLoader } = await openBackendFor(context, initial.read.from);
  let wal: Wal | undefined;
  try {
    const membership = Membership.open(backend, config.maxLearners);
    checkBackend(backend, { membership, requestedVersion: config.requestedVersion, path: dirs.backendPath });
    const { snapshot: newest, read } = await reconcile({ ...context, backend, membership }, initial);
    const { from } = read;
    const stored = { config, snapDir: dirs.snapDir, snapshot: newest, backend, membership };
    const skip = firstSkip === undefined ? undefined : chooseSkip(stored, read.contents);
    const opened = await Wal.open(platform.disk, dirs.walDir, from, { ...walOptions(context), skip }, read);
    wal = opened.wal;
    const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(opened.metadata);
    const ids = { memberId, clusterId };
    const found = await completeBootstrap(context, opened, { snapshot: newest, backend, memberId });
    const forced = config.forceNewCluster
      ? force(context, wal, { ...found, from }, { ...ids, backend, membership })
      : undefined;
    const { snapshot, hardState, entries } = forced?.history ?? found;
    const checked = [...opened.skipped.kept, ...entries];
    checkLog({ snapshot, hardState, entries: checked, memberId, backend, dirs, maxLearners: config.maxLearners });
    // Only etcd 3.5 and older serve the v2 API, and they store no storage version.
    if (readStorageVersion(backend) === undefined) checkV2Entries(checked, { log, skips: config.skipsV2KeysCheck });
    for (const member of membership.syncPromotionsFrom(membersAt(newest, dirs.snapDir))) {
      log.warn("Syncing member in v3store", { member: memberToText(member) });
    }
    logRecoveredMembership(log, { membership, requestedVersion: config.requestedVersion, ...ids });
    if (forced === undefined) {
      log.info("restarting local member", { ...idFields(ids), "commit-index": hardState.commit });
    }
    const start = startAfterSkipped({ ...stored, snapshot }, opened.skipped);
    const storage = memoryStorage(start.snapshot, hardState, entries);
    const { walMetrics } = context;
    const remotes: ClusterMember[] = [];
    return {
      saveForced: forced?.save,
      dirs,
      memberId,
      clusterId,
      backend,
      indexLoader,
      lock: context.lock,
      membership,
      wal,
      walMetrics,
      storage,
      hardState,
      replayTable: start.table,
      savedSnapshot: snapshot?.metadata ?? { index: 0, term: 0 },
      skipped: opened.skipped,
      remotes,
    };
  } catch (error) {
    await wal?.close();
    await backend.close();
    throw error;
  }
}

/** Makes the database and the log agree on the members and on the last applied entry. */
async function reconcile(
  member: Context & { readonly backend: Backend; readonly membership: Membership },
  stored: StoredLog,
): Promise<StoredLog> {
  const { config, platform, log, dirs, backend } = member;
  const { from } = stored.read;
  if (from.term === BOOTSTRAP_TERM && from.index === readConsistentIndex(backend)) {
    await completeRestoredDatabase(member, readConfChanges(platform.disk, dirs.walDir), log);
  } else dropFormerMembers(member, stored);
  // A forced new cluster saves its snapshot together with its new entries, and needs no peers.
  if (config.forceNewCluster || !(await continueFromDatabase(member, stored, walOptions(member)))) return stored;
  return readStoredLog(member, firstPass(config));
}

/**
 * A first start may be interrupted between creating the WAL and writing the bootstrap entries. They are written again,
 * which is safe because no peer has seen them. etcd never elects a leader from such a directory.
 */
async function completeBootstrap(
  { config, log }: Context,
  { wal, hardState, entries }: OpenedWal,
  found: { readonly snapshot: Snapshot | undefined; readonly backend: Backend; readonly memberId: bigint },
): Promise<History> {
  const { snapshot } = found;
  const isBootstrapped = snapshot !== undefined || hardState.commit > 0 || readConsistentIndex(found.backend) > 0;
  // A joining member gets its entries from the leader.
  if (isBootstrapped || config.initialClusterState === "existing") return { snapshot, hardState, entries };
  const cluster = initialCluster(await register(await lookUpMembers(config), log));
  if (cluster.memberId !== found.memberId || entries.length > cluster.entries.length) {
    // An added member that is restarted without its flags gets its entries when the leader connects.
    log.warn("the WAL is empty and the flags describe another member; waiting for a leader", {
      "local-member-id": formatId(found.memberId),
      advice: "if no cluster expects this member, remove the directory, or start with the flags of the first start",
    });
    return { snapshot, hardState, entries };
  }
  log.warn("the first start of this member was interrupted; bootstrapping the cluster again");
  await save(wal, cluster.hardState, cluster.entries);
  return { snapshot, hardState: cluster.hardState, entries: cluster.entries };
}

interface ForcedMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly backend: Backend;
  readonly membership: Membership;
}

/** Builds the history of a one-member cluster; nothing is written before `save`. */
function force(
  { platform: { disk }, log, dirs: { snapDir, memberDir } }: Context,
  wal: Wal,
  found: FoundHistory,
  member: ForcedMember,
): { readonly history: History; readonly save: () => Promise<void> } {
  const { memberId, backend } = member;
  const consistentIndex = readConsistentIndex(backend);
  const history = new SurvivingLog({ ...completeHistory(found, member), memberId, consistentIndex }).force();
  const save = async (): Promise<void> => {
    await saveForced({ disk, snapDir, wal }, found, history);
    new MemberFiles(disk, memberDir).clear(markers.removed);
    const commits = { "wal-commit-index": found.hardState.commit, "commit-index": history.hardState.commit };
    log.info("forcing restart member", { ...idFields(member), ...commits });
  };
  return { history, save };
}

function save(wal: Wal, hardState: HardState, entries: readonly Entry[]): Promise<void> {
  return promised((done) => wal.save(hardState, entries, true, done));
}

export function memoryStorage(
  snapshot: Snapshot | undefined,
  hardState: HardState,
  entries: readonly Entry[],
): MemoryStorage {
  const storage = new MemoryStorage();
  if (snapshot !== undefined) storage.applySnapshot(snapshot);
  storage.setHardState(hardState);
  storage.append(entries);
  return storage;
}

type OpenedBackend = Pick<Bootstrapped, "backend" | "indexLoader">;

async function openBackend({ config, platform, dirs, lock, onFatal }: Context): Promise<OpenedBackend> {
  const log = platform.log.withCaller("storage/backend/backend.ts");
  const startedMs = platform.clock.monotonic();
  await lock.lockDatabase();
  const loader = new IndexLoader({ low: platform.random.uint32(), high: platform.random.uint32() });
  const rows = new RowsAtOpen(loader);
  const options = {
    lock,
    batchIntervalMs: config.backendBatchIntervalMs,
    batchLimit: config.backendBatchLimit,
    pageCacheBytes: config.memory.pageCacheBytes,
    stagedBytes: config.memory.stagedBytes,
    keepsBranches: true,
    bufferBytesMax: config.memory.writeBufferBytes,
    noSync: config.unsafeNoFsync,
    failpoints: platform.failpoints ?? failpointsOff,
    onFatal,
  };
  const backend = await Backend.open(platform.disk, platform.clock, log, dirs.backendPath, options, rows);
  const took = formatDuration(platform.clock.monotonic() - startedMs);
  log.info("opened backend db", { path: dirs.backendPath, took });
  return { backend, indexLoader: rows.isComplete ? loader : undefined };
}

/** Opens the database, or the newer one that a leader sent and that was not yet installed. */
async function openBackendFor(context: Context, { index }: WalSnapshot): Promise<OpenedBackend> {
  const { dirs, platform, config, log } = context;
  const received = join(dirs.snapDir, snapshotDatabaseName(index));
  const hasReceived = index > 0 && platform.disk.exists(received);
  if (!dirs.hasBackend && index > 0 && !hasReceived) {
    throw new LostDatabaseError(
      `database file (${dirs.backendPath}) of the backend is missing, and the WAL begins after the snapshot at ` +
        `index ${index}; restore the member from a backup, or remove it from its cluster and add it again`,
    );
  }
  let { backend, indexLoader } = await openBackend(context);
  const found = readConsistentIndex(backend);
  const indexes = { "consistent-index": found, "snapshot-index": index };
  if (found >= index) {
    if (index > 0) log.info("Skipping snapshot backend", indexes);
  } else {
    log.info("Recovering from snapshot backend", indexes);
    await backend.close();
    if (!hasReceived) {
      const error = "failed to find database snapshot file (snap: snapshot file doesn't exist)";
      log.error("failed to recover v3 backend from snapshot", { error });
      throw new LostDatabaseError(
        `database file (${dirs.backendPath} index ${found}) does not match with snapshot (index ${index}): it is older, ` +
          "and the entries between them are gone; restore the member from a backup",
      );
    }
    await context.lock.replace(received);
    await platform.disk.syncDirectory(dirs.snapDir);
    await context.lock.releaseReplaced();
    // Frees the old index before the new one is built.
    indexLoader = undefined;
    ({ backend, indexLoader } = await openBackend(context));
  }
  const { size, sizeInUse } = backend;
  log.info("recovered v3 backend", {
    "backend-size-bytes": size,
    "backend-size": humanSize(size),
    "backend-size-in-use-bytes": sizeInUse,
    "backend-size-in-use": humanSize(sizeInUse),
  });
  await defragmentAboveThreshold(backend, config.bootstrapDefragThresholdMegabytes, log);
  return { backend, indexLoader };
}

async function defragmentAboveThreshold(backend: Backend, thresholdMegabytes: number, log: Logger): Promise<void> {
  if (thresholdMegabytes === 0) return;
  const { size, sizeInUse } = backend;
  const thresholdBytes = thresholdMegabytes * 1024 * 1024;
  if (size - sizeInUse >= thresholdBytes) return backend.defragment();
  log.info("Skipping defragmentation", {
    "current-db-size-bytes": size,
    "current-db-size-in-use-bytes": sizeInUse,
    "experimental-bootstrap-defrag-threshold-bytes": thresholdBytes,
  });
}

function walOptions({ config, platform, walMetrics }: Context): WalOptions {
  const log = platform.log.withCaller("storage/wal/wal.ts");
  const { clock, failpoints = failpointsOff } = platform;
  return {
    clock,
    log,
    noSync: config.unsafeNoFsync,
    observer: walMetrics,
    failpoints,
    isLocked: isWalInDataDirRoot(config),
  };
}

function idFields(ids: { readonly memberId: bigint; readonly clusterId: bigint }): Record<string, string> {
  return { "local-member-id": formatId(ids.memberId), "cluster-id": formatId(ids.clusterId) };
}
