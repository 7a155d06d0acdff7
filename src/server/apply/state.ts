/** Opens a member's replicated state from its database. */
import { slicerOf } from "../../platform/slicer.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import type { Steps } from "../../base/steps.ts";
import { AlarmStore } from "../../alarm/alarm-store.ts";
import { Lessor } from "../../lease/lessor.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import type { Membership } from "../../membership/membership.ts";
import type { IndexLoader } from "../../mvcc/index-loader.ts";
import { Store, type StoreOptions } from "../../mvcc/store.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { applyRulesOf } from "./apply-rules.ts";
import { ConsistentIndex } from "./consistent-index.ts";
import { Passwords } from "../auth/passwords.ts";
import { createTokens } from "../auth/token-options.ts";
import { type MemberConfig, requestTimeoutMs } from "../contract/config.ts";
import { Quota } from "./quota.ts";

const LEASE_CHECKPOINT_INTERVAL_MS = 300_000;
/** First cluster version in which remaining lease times are always stored. */
const CHECKPOINTS_PERSIST_SINCE_MINOR = 6;

export interface MemberState {
  readonly backend: Backend;
  readonly membership: Membership;
  readonly consistentIndex: ConsistentIndex;
  readonly lessor: Lessor;
  readonly store: Store;
  readonly alarms: AlarmStore;
  readonly auth: AuthStore;
  readonly passwords: Passwords;
  readonly quota: Quota;
}

/**
 * @throws {CorruptionError} if the database is not in etcd's format.
 * @throws {StartError} if `--auth-token` is invalid.
 */
export function* openState(
  config: MemberConfig,
  platform: Platform,
  { backend, membership }: { readonly backend: Backend; readonly membership: Membership },
  indexLoader?: IndexLoader,
): Steps<MemberState> {
  const { log, random } = platform;
  const passwords = new Passwords(config.bcryptCost, random, log);
  const authLog = log.withCaller("auth/auth-store.ts");
  const auth = yield* AuthStore.load(backend, {
    meter: slicerOf(platform.clock).meter,
    tokens: createTokens(config.authToken, config.authTokenTtlSeconds, platform),
    ordersPermissionsByEnd: () => applyRulesOf(membership.clusterVersion).ordersPermissionsByEnd,
    hashPassword: (password) => passwords.hashSync(password),
    info: (message, fields) => authLog.info(message, fields),
    unknownUser: (name) => authLog.error("cannot find a user for permission check", { "user-name": name }),
  });
  const storeLog = log.withCaller("mvcc/store.ts");
  const consistentIndex = new ConsistentIndex(backend);
  const hashSeed = { low: random.uint32(), high: random.uint32() };
  // Load the leases first, because loading the store attaches keys to them.
  const lessor = yield* Lessor.load(backend, {
    meter: slicerOf(platform.clock).meter,
    hashSeed,
    minTtlSeconds: minLeaseTtlSeconds(config),
    persistCheckpoints: persistsCheckpoints(config, membership),
    checkpointIntervalMs: config.leaseCheckpoint ? LEASE_CHECKPOINT_INTERVAL_MS : 0,
    expiredRetryMs: requestTimeoutMs(config),
  });
  const storeOptions: StoreOptions = {
    meter: slicerOf(platform.clock).meter,
    rowCacheBytes: config.memory.rowCacheBytes,
    compactionBatchRows: config.compactionBatchLimit,
    hashSeed,
    warn: (message, fields) => storeLog.warn(message, fields),
    failpoints: platform.failpoints ?? failpointsOff,
  };
  const store = yield* Store.load(backend, lessor, storeOptions, indexLoader);
  storeLog.info("kvstore restored", { "current-rev": store.currentRevision });
  const quota = new Quota(backend, config.quotaBackendBytes, { config, store });
  quota.logTo(log.withCaller("server/apply/quota.ts"), config.quotaBackendBytes);
  const alarms = AlarmStore.open(backend);
  return { backend, membership, consistentIndex, lessor, store, alarms, auth, passwords, quota };
}

/** 1.5 election timeouts, rounded as in etcd because the TTL is stored. */
function minLeaseTtlSeconds({ electionTimeoutMs, heartbeatIntervalMs }: MemberConfig): number {
  const electionTicks = Math.floor(electionTimeoutMs / heartbeatIntervalMs);
  return Math.ceil((Math.floor((3 * electionTicks) / 2) * heartbeatIntervalMs) / 1000);
}

/** Whether lease checkpoints are written to the database. Depends on the cluster version. */
export function persistsCheckpoints(config: MemberConfig, { clusterVersion }: Membership): boolean {
  const always = clusterVersion !== undefined && clusterVersion.minor >= CHECKPOINTS_PERSIST_SINCE_MINOR;
  return always || config.leaseCheckpointPersist;
}
