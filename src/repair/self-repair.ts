/**
 * A member that cannot start because of its own files gets them back from the others.
 *
 *     database damaged, lost, or outvoted ──► set aside; the leader's, by the request of `etcdctl snapshot save`
 *     log damaged                         ──► the vote may be forgotten: leave, and join again as a learner
 *
 * The second only when the operator has allowed it before (`--quorate-repair`). Each at most once a day.
 */
import { dirname, join } from "node:path";
import { CorruptionError } from "../base/corruption.ts";
import { messageOf } from "../base/errors.ts";
import { downloadSnapshot } from "../client/snapshot-download.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import { parseUrlsMap } from "../membership/peer-urls.ts";
import { type ClusterMembers, PeerClient } from "../peer/client.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemove } from "../platform/try-remove.ts";
import { peerDial } from "../server/cluster/peer-dial.ts";
import { peerDialTimeoutMs } from "../server/cluster/peers.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import { DifferentDataError, LostDatabaseError, MismatchedDataError } from "../server/contract/start-error.ts";
import { adoptDatabase } from "../server/start/adopt-database.ts";
import { formerSelf, hasLog } from "../server/start/former-self.ts";
import { type ClusterAccess, lookAtCluster, withMembers } from "./cluster-health.ts";
import { initialClusterOf } from "./joining.ts";
import { replaceMember } from "./replace-member.ts";
import { brokenName, setAsideToday } from "./set-aside.ts";

export interface SelfRepair {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  /** Peer URLs of others. */
  readonly peerUrls: readonly string[];
  readonly connect: ClusterAccess["connect"];
  /** `--quorate-repair`. */
  readonly mayRejoin: boolean;
}

export interface Repaired {
  /** What to start with now. */
  readonly config: MemberConfig;
  readonly what: "database" | "membership";
}

/** A start removes what bears such a name. */
const receivedName = "tmp.received";
const requestMs = 5_000;

/** @returns undefined when the error is no reason for a repair, or there can be none; the log says why. */
export async function repairSelf(repair: SelfRepair, error: unknown): Promise<Repaired | undefined> {
  const { config, log } = repair;
  const what = damageIn(error, config);
  if (what === undefined) return undefined;
  log.error(`the ${what} of this member cannot be used`, { error });
  try {
    return what === "log" ? await rejoin(repair) : await replaceDatabase(repair);
  } catch (cause) {
    const again = `${config.name}=${config.initialAdvertisePeerUrls.join(",")}`;
    log.error("this member cannot repair itself", {
      error: messageOf(cause),
      advice: `run \`quorate member replace ${config.name} --with ${again}\`, and start it with an empty directory and --join`,
    });
    return undefined;
  }
}

function damageIn(error: unknown, config: MemberConfig): "database" | "log" | undefined {
  if (error instanceof LostDatabaseError) return "database";
  if (error instanceof DifferentDataError) return error.isOutvoted ? "database" : undefined;
  // The database holds what the log has lost.
  if (error instanceof MismatchedDataError) return "log";
  if (!(error instanceof CorruptionError)) return undefined;
  return [error.path, dirname(error.path)].includes(walDirOf(config)) ? "log" : "database";
}

function walDirOf({ walDir, dataDir }: MemberConfig): string {
  return walDir ?? join(dataDir, "member", "wal");
}

async function replaceDatabase(repair: SelfRepair): Promise<Repaired> {
  const { config, platform, log } = repair;
  const { disk, clock } = platform;
  const directory = join(config.dataDir, "member", "snap");
  refuseSecond(repair, directory, "db");
  const self = formerSelf(disk, config.dataDir, config.walDir);
  if (self === undefined) throw new Error("its log does not say who it is");
  const cluster = await askOthers(repair);
  if (cluster.clusterId !== self.clusterId) {
    throw new Error(`the others are of cluster ${formatId(cluster.clusterId)}, not ${formatId(self.clusterId)}`);
  }
  const received = join(directory, receivedName);
  const aside = join(directory, brokenName("db", clock));
  try {
    const endpoint = await download(repair, cluster, received);
    const { index } = await adoptDatabase({ config, platform, log, received, aside });
    log.warn("the database is the leader's now; the old one is set aside, and may be removed", {
      endpoint,
      index,
      "set-aside": aside,
    });
  } finally {
    if (disk.exists(received)) tryRemove(disk, received, log);
  }
  return { config, what: "database" };
}

/** @returns where it came from. */
async function download(repair: SelfRepair, cluster: ClusterMembers, path: string): Promise<string> {
  const { platform, log } = repair;
  const { disk } = platform;
  const access = accessTo(repair, cluster);
  const { members, leaderId } = await lookAtCluster(access);
  const leader = members.find(({ id, status }) => id === leaderId && status !== undefined);
  if (leader === undefined) throw new Error("the others have no leader that could be asked");
  const file = disk.open(path, "create", 0o600);
  try {
    file.truncate(0);
    const { size } = await withMembers(access, leader.clientUrls, (client) =>
      downloadSnapshot(client, file, { endpoint: leader.clientUrls[0], log, clientLog: log, options: {} }),
    );
    // The digest at the end has been checked, and is no part of the database.
    file.truncate(size - digestBytes);
    await file.sync();
  } finally {
    file.close();
  }
  return leader.clientUrls[0];
}

const digestBytes = 32;

async function rejoin(repair: SelfRepair): Promise<Repaired> {
  const { config, platform, log, mayRejoin } = repair;
  const { disk, clock } = platform;
  if (!mayRejoin) {
    throw new Error(
      "its vote may be lost with the log, so it would have to join anew: start it with --quorate-repair to allow that",
    );
  }
  if (!hasLog(disk, config.dataDir, config.walDir)) {
    throw new Error(`there is no log in ${walDirOf(config)}: look at --wal-dir, and whether its volume is mounted`);
  }
  refuseSecond(repair, config.dataDir, "member");
  const moves = [[join(config.dataDir, "member"), join(config.dataDir, brokenName("member", clock))]];
  if (config.walDir !== undefined) moves.unshift([config.walDir, brokenName(config.walDir, clock)]);
  // A mount point cannot be renamed. Better to know before the cluster is told.
  for (const [path, aside] of moves) {
    disk.rename(path, aside);
    disk.rename(aside, path);
  }
  const wish = { old: config.name, name: config.name, peerUrls: config.initialAdvertisePeerUrls };
  const access = accessTo(repair, await askOthers(repair));
  await replaceMember({ access, wish, say: (line) => log.warn(line), isStartedByCaller: true });
  for (const [path, aside] of moves) disk.rename(path, aside);
  await disk.syncDirectory(config.dataDir);
  const aside = moves.map(([, path]) => path);
  log.warn("this member joins its cluster anew; its old data is set aside, and may be removed", { "set-aside": aside });
  const { members } = await askOthers(repair);
  const own = members.find(({ peerUrls }) => peerUrls.some((url) => wish.peerUrls.includes(url)));
  if (own === undefined) throw new Error("the cluster has not added it yet");
  const initialCluster = parseUrlsMap(initialClusterOf(own, config.name, members));
  const joining = { ...config, discovery: undefined, initialClusterState: "existing", initialCluster } as const;
  return { config: joining, what: "membership" };
}

function refuseSecond({ platform: { disk, clock } }: SelfRepair, directory: string, name: string): void {
  const earlier = setAsideToday(disk, directory, name, clock);
  if (earlier === undefined) return;
  throw new Error(
    `it has done so within a day (${join(directory, earlier)}): look at the disk first; to try again now, remove that one`,
  );
}

function accessTo({ config, platform, connect }: SelfRepair, { members }: ClusterMembers): ClusterAccess {
  const isOwn = (member: ClusterMember): boolean =>
    member.peerUrls.some((url) => config.initialAdvertisePeerUrls.includes(url));
  const endpoints = members.filter((member) => !isOwn(member)).flatMap(({ clientUrls }) => clientUrls);
  if (endpoints.length === 0) throw new Error("the others tell no client URL");
  const ownPeerUrls = config.initialAdvertisePeerUrls;
  return { clock: platform.clock, endpoints, connect, timeoutMs: requestMs, ownPeerUrls };
}

async function askOthers({ config, platform, peerUrls }: SelfRepair): Promise<ClusterMembers> {
  const dial = peerDial(config, platform);
  const client = new PeerClient({ platform, dialTimeoutMs: peerDialTimeoutMs(config), dial });
  let reason = "it knows none";
  try {
    for (const url of peerUrls) {
      try {
        const cluster = await client.members(url, requestMs);
        if (cluster.members.length > 0) return cluster;
      } catch (error) {
        reason = messageOf(error);
      }
    }
  } finally {
    client.close();
  }
  throw new Error(`no other member answers: ${reason}`);
}
