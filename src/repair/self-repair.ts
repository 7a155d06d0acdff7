/**
 * Repairs a member that cannot start because of its own files.
 *
 *     database corrupt, lost or outvoted ──► quarantine it; install a verified copy from a peer
 *     WAL corrupt                        ──► the vote may be lost: leave the cluster and rejoin as a learner
 *
 * Rejoining requires `--quorate-repair`. Each repair runs at most once a day.
 */
import { dirname, join } from "node:path";
import { assert, InvariantError } from "../base/assert.ts";
import { CorruptionError } from "../base/corruption.ts";
import { messageOf } from "../base/errors.ts";
import { askIfVerified, requestVerification } from "../hashes/verification-requests.ts";
import { type ClusterMember, formatId, isPublished } from "../membership/member.ts";
import { addLearnerCommand, replaceCommand } from "../membership/member-commands.ts";
import { parseUrlsMap } from "../membership/peer-urls.ts";
import type { ClusterMembers } from "../peer/client.ts";
import { databaseScanMs } from "../peer/limits.ts";
import type { LogHistory } from "../server/cluster/identity/log-history.ts";
import { markers } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import {
  DifferentDataError,
  LostDatabaseError,
  MismatchedDataError,
  StartError,
} from "../server/contract/start-error.ts";
import { adoptDatabase } from "../server/bootstrap/adopt-database.ts";
import { storedIdentity, hasWal } from "../server/bootstrap/stored-identity.ts";
import { type ClusterAccess, inspectCluster, type MemberReport } from "./cluster-health.ts";
import { fetchMembers, type PeerAccess, withPeerClient } from "./fetch-members.ts";
import { initialClusterOf } from "./joining.ts";
import { replaceMember } from "./replace-member.ts";
import {
  brokenName,
  isRecent,
  lastMemberQuarantine,
  lastQuarantine,
  quarantineMember,
  revertWalRename,
} from "./quarantine.ts";
import { DisagreementError, findCorruptVoters } from "./source-check.ts";
import { storedPeerUrls } from "./stored-peers.ts";
import { type VerifiedCopy, VerifiedDownload } from "./verified-download.ts";

export interface SelfRepair extends PeerAccess {
  readonly connect: ClusterAccess["connect"];
  /** `--quorate-repair`. */
  readonly mayRejoin: boolean;
}

export interface Repaired {
  /** The configuration to start with after the repair. */
  readonly config: MemberConfig;
  readonly what: "database" | "membership";
}

const requestMs = 5_000;
/** Of a peer and two witnesses. */
const scansPerVerification = 3;

class SecondClusterError extends Error {
  override readonly name = "SecondClusterError";

  constructor(evidence: string) {
    super(
      `${evidence}, so they may have bootstrapped a second cluster. Nothing was changed. To keep this member's data, ` +
        "stop all members and run `quorate recover` with only its directory; to discard it, run `quorate member replace`",
    );
  }
}

class RejoinNotAllowedError extends Error {
  override readonly name = "RejoinNotAllowedError";

  constructor() {
    super("its vote may be lost with the WAL, so it would have to rejoin as a new member");
  }
}

/** @returns undefined if the error is not repairable, or the repair failed; the reason is logged. */
export async function repairSelf(given: SelfRepair, error: unknown): Promise<Repaired | undefined> {
  const { config, log } = given;
  const what = corruptPart(error, config);
  if (what === undefined) return undefined;
  const repair = withStoredPeers(given, join(config.dataDir, "member", "snap"), walDirOf(config));
  if (repair.peerUrls.length === 0) {
    const advice = "it has no peer to copy from: restore a backup, or run `quorate recover` with its data directory";
    if (what === "WAL") log.error("the WAL of this member cannot be used", { error, advice });
    return undefined;
  }
  log.error(`the ${what} of this member cannot be used`, { error });
  let listed: readonly ClusterMember[] = [];
  try {
    listed = await ownEntries(repair);
    checkNoSecondCluster(listed);
    return what === "WAL" ? await rejoin(repair) : await replaceDatabase(repair);
  } catch (cause) {
    if (cause instanceof InvariantError) throw cause;
    const advice = remedyFor(cause, config, listed);
    log.error("this member cannot repair itself", { error: messageOf(cause), ...(advice !== undefined && { advice }) });
    return undefined;
  }
}

/** @param listed - this member as its peers list it. @returns undefined if the operator must first decide which data is right. */
function remedyFor(cause: unknown, config: MemberConfig, listed: readonly ClusterMember[]): string | undefined {
  if (cause instanceof DisagreementError || cause instanceof SecondClusterError) return undefined;
  const self = { name: config.name, peerUrls: config.initialAdvertisePeerUrls };
  const emptyStart = "start it with an empty directory and --join";
  // The other remedies end with a promotion.
  if (listed.length > 0 && listed.every(({ isLearner }) => isLearner)) {
    return `run \`etcdctl member remove ${formatId(listed[0].id)}\` and \`${addLearnerCommand(self)}\`, and ${emptyStart}`;
  }
  if (cause instanceof RejoinNotAllowedError) return "restart it with --quorate-repair, and delete nothing";
  return `run \`${replaceCommand(config.name, self)}\`, and ${emptyStart}`;
}

/**
 * Call before the start. Completes a rejoin that was interrupted after the membership change: the flags alone would start
 * the removed member, or bootstrap a new cluster.
 *
 * @returns the configuration to start with.
 * @throws {StartError} if a rejoin may be incomplete, and no peer responds.
 */
export async function resumeRejoin(given: SelfRepair): Promise<MemberConfig> {
  const { config, platform } = given;
  const { disk, clock } = platform;
  if (!given.mayRejoin || config.forceNewCluster) return config;
  revertWalRename(disk, config);
  const memberDir = join(config.dataDir, "member");
  const isMarked = new MemberFiles(disk, memberDir).has(markers.removed);
  const old = isMarked ? memberDir : lastMemberQuarantine(disk, config.dataDir);
  const hasOwnWal = hasWal(disk, config.dataDir, config.walDir);
  if (old === undefined || (hasOwnWal && !isMarked)) return config;
  const snapDir = lastQuarantine(disk, join(memberDir, "snap"), "snap") ?? join(old, "snap");
  const repair = withStoredPeers(
    withStoredPeers(given, join(old, "snap"), join(old, "wal")),
    snapDir,
    walDirOf(config),
  );
  const joining = await joiningConfig(repair).catch(async (cause: unknown) => {
    if (hasOwnWal || !(isMarked || isRecent(old, clock)) || repair.peerUrls.length === 0) return;
    await fetchMembers(repair).catch(() => {
      const advice = `start its peers or, to bootstrap a new cluster, move ${old} away`;
      throw new StartError(
        `this member has no WAL after its repair, and cannot rejoin (${messageOf(cause)}): ${advice}`,
      );
    });
  });
  if (joining !== undefined && isMarked) quarantine(repair);
  return joining ?? config;
}

function withStoredPeers(repair: SelfRepair, snapDir: string, walDir: string): SelfRepair {
  const urls = new Set([...repair.peerUrls, ...storedPeerUrls(repair.platform.disk, snapDir, walDir)]);
  return { ...repair, peerUrls: [...urls].filter((url) => !repair.config.initialAdvertisePeerUrls.includes(url)) };
}

function corruptPart(error: unknown, config: MemberConfig): "database" | "WAL" | undefined {
  if (error instanceof LostDatabaseError) return "database";
  if (error instanceof DifferentDataError) return error.isOutvoted ? "database" : undefined;
  // The WAL has lost entries that the database has applied.
  if (error instanceof MismatchedDataError) return "WAL";
  if (!(error instanceof CorruptionError)) return undefined;
  return [error.path, dirname(error.path)].includes(walDirOf(config)) ? "WAL" : "database";
}

/**
 * Peers that list this initial member as never started have formed their cluster without it. Its files may then be the
 * only copy of another history, even if they are corrupt.
 */
function checkNoSecondCluster(own: readonly ClusterMember[]): void {
  if (own.length === 0 || own.some((member) => isPublished(member) || member.name === "")) return;
  throw new SecondClusterError("the peers have never seen this member start");
}

/** This member in the member list of each peer that responds. */
function ownEntries(repair: SelfRepair): Promise<ClusterMember[]> {
  return withPeerClient(repair, async (client) => {
    const lists = await Promise.all(
      repair.peerUrls.map((url) => client.members(url, requestMs).catch(() => undefined)),
    );
    return lists.flatMap((list) => list?.members.filter((member) => isOwn(repair.config, member)) ?? []);
  });
}

/**
 * The peers may list this member as started because it once ran on another directory. Comparing the intact WAL detects
 * that.
 */
function checkSameHistory(repair: SelfRepair, own: LogHistory, source: MemberReport): Promise<void> {
  return withPeerClient(repair, async (client) => {
    const history = await Promise.any(source.peerUrls.map((url) => client.history(url, own.committed, requestMs)));
    if (own.compare(history?.entries ?? []) !== "different") return;
    throw new SecondClusterError("the peers have committed other Raft entries than this member");
  });
}

function walDirOf({ walDir, dataDir }: MemberConfig): string {
  return walDir ?? join(dataDir, "member", "wal");
}

async function replaceDatabase(repair: SelfRepair): Promise<Repaired> {
  const { config, platform, log } = repair;
  const { disk, clock } = platform;
  const directory = join(config.dataDir, "member", "snap");
  checkRepairInterval(repair, lastQuarantine(disk, directory, "db"));
  const self = storedIdentity(disk, config.dataDir, config.walDir);
  if (self === undefined) throw new Error("its WAL does not contain its member ID");
  const access = accessTo(repair, await ownCluster(repair, self));
  const quarantinePath = join(directory, brokenName("db", clock));
  return withVerifiedCopy(repair, access, async ({ source, path, corrupt }) => {
    assert(!isOwn(config, source) && !corrupt.includes(source), "a database is replaced only from an intact peer");
    const checkLog = (own: LogHistory): Promise<void> => checkSameHistory(repair, own, source);
    const { index } = await adoptDatabase({ config, platform, log, received: path, quarantinePath, checkLog });
    log.warn("replaced the database with a verified copy; the old file is quarantined and may be removed", {
      endpoint: source.clientUrls[0],
      index,
      "set-aside": quarantinePath,
    });
    return { config: { ...config, corruptPeerIds: corrupt.map(({ id }) => id) }, what: "database" };
  });
}

async function withVerifiedCopy<T>(
  repair: SelfRepair,
  access: ClusterAccess,
  use: (copy: VerifiedCopy) => T | Promise<T>,
): Promise<T> {
  const { config, platform, log } = repair;
  const { members, leaderId } = await inspectCluster(access);
  const peers = members.filter((member) => member.name !== "" && !isOwn(config, member));
  if (!peers.some(({ id, isUp }) => id === leaderId && isUp)) throw new Error("the peers have no reachable leader");
  const sources = await independentSources(
    repair,
    peers.filter(({ isUp }) => isUp),
  );
  const rank = ({ id, isLearner }: MemberReport): number => (id === leaderId ? -1 : Number(isLearner));
  sources.sort((a, b) => rank(a) - rank(b));
  const download = new VerifiedDownload({
    platform,
    log,
    access,
    memberDir: join(config.dataDir, "member"),
    walDir: walDirOf(config),
  });
  try {
    const copy = await download.select(sources, peers.length === 1);
    for (const { id, name } of copy.corrupt) {
      const advice = "restart it with --feature-gates=InitialCorruptCheck=true, which repairs it";
      log.error("the database of a peer is corrupt", { "remote-peer-id": formatId(id), name, advice });
    }
    return await use(copy);
  } finally {
    download.cleanUp();
  }
}

/** Omits peers whose database is an unverified copy of another. */
function independentSources(repair: SelfRepair, peers: readonly MemberReport[]): Promise<MemberReport[]> {
  return withPeerClient(repair, async (client) => {
    const isVerified = async ({ peerUrls, status }: MemberReport, ask: typeof askIfVerified, timeoutMs: number) => {
      for (const url of peerUrls) {
        const asking = ask((revision) => client.hashKv(url, status?.header?.clusterId ?? 0n, revision, timeoutMs));
        if (await asking.catch(() => false)) return true;
      }
      return false;
    };
    const verified = await Promise.all(peers.map((peer) => isVerified(peer, askIfVerified, requestMs)));
    // A peer scans upstream members to complete a deferred verification, so only as many are asked as a comparison needs.
    for (const [at, peer] of peers.entries()) {
      if (verified.filter(Boolean).length >= 2) break;
      const timeoutMs = requestMs + scansPerVerification * databaseScanMs(Number(peer.status?.dbSize ?? 0n));
      verified[at] ||= await isVerified(peer, requestVerification, timeoutMs);
    }
    return peers.filter((_, at) => verified[at]);
  });
}

/** Hashes normally decide. A tie between the peers needs their files, which this member's database can be compared with. */
async function findCorruptPeers(repair: SelfRepair, access: ClusterAccess): Promise<readonly bigint[]> {
  const peers = (await inspectCluster(access)).members.filter(({ isUp }) => isUp);
  try {
    if ((await independentSources(repair, peers)).length === peers.length)
      return await findCorruptVoters(access, { verdict: "current" });
  } catch (error) {
    if (!(error instanceof DisagreementError)) throw error;
  }
  return withVerifiedCopy(repair, access, ({ corrupt }) => corrupt.map(({ id }) => id));
}

async function rejoin(repair: SelfRepair): Promise<Repaired> {
  const { config, platform, log, mayRejoin } = repair;
  const { disk } = platform;
  if (!mayRejoin) throw new RejoinNotAllowedError();
  if (!hasWal(disk, config.dataDir, config.walDir)) {
    throw new Error(`there is no WAL in ${walDirOf(config)}: check --wal-dir, and whether its volume is mounted`);
  }
  checkRepairInterval(repair, lastMemberQuarantine(disk, config.dataDir));
  const replacement = { old: config.name, name: config.name, peerUrls: config.initialAdvertisePeerUrls };
  const cluster = await ownCluster(repair, storedIdentity(disk, config.dataDir, config.walDir));
  const access = accessTo(repair, cluster);
  const corruptIds = await findCorruptPeers(repair, access);
  await replaceMember({
    access,
    replacement,
    corruptIds,
    print: (line) => log.warn(line),
    isStartedByCaller: true,
  });
  quarantine(repair);
  const joining = await joiningConfig(repair, cluster.clusterId);
  return { config: { ...joining, corruptPeerIds: corruptIds }, what: "membership" };
}

function quarantine({ config, platform, log, mayRejoin }: SelfRepair): void {
  assert(mayRejoin, "repair quarantines a WAL only if the member may rejoin");
  log.warn("this member rejoins its cluster as a learner; its old data is quarantined and may be removed", {
    "set-aside": quarantineMember(platform.disk, platform.clock, config),
  });
}

/** @throws {Error} unless a peer lists a learner that has this member's URL and has never started. */
async function joiningConfig(repair: SelfRepair, expectedId?: bigint): Promise<MemberConfig> {
  const { config } = repair;
  const isAdded = (member: ClusterMember): boolean => isOwn(config, member) && member.isLearner && !isPublished(member);
  const { members } = await fetchMembers(repair, ({ clusterId, members }) =>
    clusterId === (expectedId ?? clusterId) && members.some(isAdded) ? undefined : "has not added this member yet",
  );
  const initialCluster = parseUrlsMap(initialClusterOf(members.find(isAdded)!, config.name, members));
  return { ...config, discovery: undefined, initialClusterState: "existing", initialCluster };
}

function checkRepairInterval({ platform }: SelfRepair, earlier: string | undefined): void {
  if (earlier === undefined || !isRecent(earlier, platform.clock)) return;
  throw new Error(
    `it was already repaired within the last day (${earlier}): check the disk first; to ` +
      "retry now, remove that path",
  );
}

function accessTo({ config, platform, connect }: SelfRepair, { members }: ClusterMembers): ClusterAccess {
  const endpoints = members.filter((member) => !isOwn(config, member)).flatMap(({ clientUrls }) => clientUrls);
  if (endpoints.length === 0) throw new Error("the peers advertise no client URL");
  const ownPeerUrls = config.initialAdvertisePeerUrls;
  return { clock: platform.clock, endpoints, connect, timeoutMs: requestMs, ownPeerUrls };
}

function isOwn(config: MemberConfig, { peerUrls }: Pick<ClusterMember, "peerUrls">): boolean {
  return peerUrls.some((url) => config.initialAdvertisePeerUrls.includes(url));
}

/**
 * Returns the first member list of this member's cluster. An old peer URL may lead to another cluster.
 *
 * @param self - undefined when the WAL no longer holds the cluster ID. The cluster must then list this member's peer URL.
 */
function ownCluster(repair: SelfRepair, self: { readonly clusterId: bigint } | undefined): Promise<ClusterMembers> {
  return fetchMembers(repair, ({ clusterId, members }) => {
    const isOwnCluster =
      self === undefined ? members.some((member) => isOwn(repair.config, member)) : clusterId === self.clusterId;
    return isOwnCluster ? undefined : `belongs to cluster ${formatId(clusterId)}, which does not include this member`;
  }).catch((cause: unknown) => {
    throw new Error(`no other member responds: ${messageOf(cause)}`, { cause });
  });
}
