/** Builds the recovery plan from the selected state. */
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { formatId, type ClusterMember } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";
import { deriveClusterId } from "../../server/consensus/ids.ts";
import { unfinishedMember } from "../../server/bootstrap/interrupted-restore.ts";
import { readEntries } from "../../storage/wal/salvage.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { newCluster } from "../../offline/restore/new-cluster.ts";
import { startRevision } from "../../offline/restore/start-revision.ts";
import { type ChosenMember, chooseMembers, membersAfter } from "./new-cluster-members.ts";
import { outputDirName, initialClusterOf, type NewMember, type Plan } from "./plan.ts";
import type { Selection, State } from "./select-source.ts";
import { dedicatedWalOf } from "./read-source.ts";
import { type RemoteLocation, highestRevision, type Source } from "./source.ts";

/** The entries after the state's database. */
export function entriesOf(disk: Disk, { history }: State, { stretches }: Selection): Entry[] {
  return history.steps.flatMap(({ stretch: number, after, to }) => {
    const { source, stretch } = stretches[number];
    return readEntries(disk, source.walDir, stretch, { after, to });
  });
}

/**
 * The old cluster's ID. If no WAL contains it, it is derived from the member IDs.
 *
 * @throws {Error} if the sources belong to different clusters.
 */
export function clusterIdOf(sources: readonly Source[], members: readonly ClusterMember[]): bigint {
  const known = new Map<bigint, string[]>();
  for (const { clusterId, name } of sources) {
    if (clusterId !== undefined) known.set(clusterId, [...(known.get(clusterId) ?? []), name]);
  }
  if (known.size > 1) {
    const texts = [...known].map(([id, names]) => `${formatId(id)} (${names.join(", ")})`);
    throw new Error(`these are disks of different clusters: ${texts.join("; ")}; specify the disks of one cluster`);
  }
  return [...known.keys()].at(0) ?? deriveClusterId(members.map(({ id }) => id));
}

export interface PlanOptions {
  readonly sources: readonly Source[];
  readonly state: State;
  readonly entries: readonly Entry[];
  /** `--initial-cluster`; empty to keep the old voters. */
  readonly initialCluster: string;
  /** `--to`; empty to recover local members in place. */
  readonly to: string;
  /** The cluster token, which makes the new IDs unique. */
  readonly token: string;
  readonly nowMs: number;
}

export function planRecovery(disk: Disk, options: PlanOptions): Plan {
  const { sources, state, entries, initialCluster, to, token, nowMs } = options;
  const old = membersAfter(state.database, entries);
  const chosen = chooseMembers(old, initialCluster);
  if (chosen.length === 0) throw new Error("the sources list no voter: name members with --initial-cluster");
  const localDisks = to === "" ? ownDirectories(sources) : new Map<bigint, Source>();
  const remoteLocations = remoteLocationsOf(sources);
  const isRemote = ({ old: member }: ChosenMember): boolean => member === undefined || !localDisks.has(member.id);
  const remote = chosen.filter(isRemote).map(directoryName);
  const root = to === "" ? freeDirectory(disk, [...localDisks.values()].at(0)?.name ?? ".", remote) : to;
  const members = chosen.map((member, number): NewMember => {
    const { name, peerUrls, clientUrls, old: before } = member;
    const own = before === undefined ? undefined : localDisks.get(before.id);
    const urls = { name, peerUrls, clientUrls };
    if (own === undefined) {
      const home = before && remoteLocations.get(before.id);
      return { ...urls, dataDir: join(root, directoryName(member, number)), isInPlace: false, ...(home && { home }) };
    }
    const dedicatedWal = dedicatedWalOf(own);
    return { ...urls, dataDir: own.name, isInPlace: true, ...(dedicatedWal !== undefined && { walDir: dedicatedWal }) };
  });
  // An in-place member comes first, because the other databases are copied from the first.
  members.sort((a, b) => Number(b.isInPlace) - Number(a.isInPlace) || (a.name < b.name ? -1 : 1));
  assert(to === "" || !members.some(({ isInPlace }) => isInPlace), "recovery with --to replaces no member directory");
  const [{ name }] = members;
  const cluster = newCluster({
    name,
    initialCluster: initialClusterOf({ members }),
    initialClusterToken: token,
  });
  return {
    version: 1,
    isReady: true,
    oldClusterId: formatId(clusterIdOf(sources, old)),
    newClusterId: formatId(cluster.clusterId),
    token,
    members,
    revision: startRevision(highestRevision(sources) + entries.length, nowMs),
  };
}

/** The local data directory of each member. Among copies of one disk, the most recently written wins. */
function ownDirectories(sources: readonly Source[]): Map<bigint, Source> {
  const disks = sources.filter(({ kind, isHere, home }) => kind === "disk" && isHere && home === undefined);
  disks.sort((a, b) => a.writtenMs - b.writtenMs);
  return new Map(disks.flatMap((source) => (source.memberId === undefined ? [] : [[source.memberId, source]])));
}

/** The remote location of each member's data. */
function remoteLocationsOf(sources: readonly Source[]): Map<bigint, RemoteLocation> {
  const remote = sources.filter(({ home }) => home !== undefined).sort((a, b) => a.writtenMs - b.writtenMs);
  return new Map(remote.flatMap(({ memberId, home }) => (memberId === undefined || !home ? [] : [[memberId, home]])));
}

/** A member name is arbitrary text, and may be invalid as a directory name. */
function directoryName({ name }: ChosenMember, number: number): string {
  return /^[\w-][\w.-]*$/.test(name) ? name : `member-${number + 1}`;
}

/**
 * Picks an unused output directory inside a data directory, and so on its file system. The output of earlier recoveries
 * is kept.
 */
function freeDirectory(disk: Disk, dataDir: string, names: readonly string[]): string {
  for (let number = 1; ; number++) {
    const root = join(dataDir, number === 1 ? outputDirName : `${outputDirName}-${number}`);
    if (names.every((name) => isFree(disk, join(root, name)))) return root;
  }
}

/** Whether the path is missing, empty, or holds only the staging directory of an interrupted recovery. */
function isFree(disk: Disk, path: string): boolean {
  if (!disk.exists(path)) return true;
  return disk.stat(path).isDirectory && disk.list(path).every((name) => name === unfinishedMember);
}

/** @throws {Error} if a new data directory is not empty. */
export function checkTargets(disk: Disk, { members }: Plan): void {
  const taken = members.find(({ dataDir, isInPlace }) => !isInPlace && !isFree(disk, dataDir));
  if (taken === undefined) return;
  throw new Error(`${taken.dataDir} is not empty: move it away, or specify another directory with --to`);
}
