/**
 * The steps before confirmation: reads and compares the sources, probes the members, and plans. Existing data is
 * unchanged.
 */
import { type ClusterMember, formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ClientTls } from "../../platform/tls.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { probePeers, type PeerProbe, refuseLiveQuorum, refuseRunningMember } from "./probe-peers.ts";
import { compareSources, type SourceComparison, withoutCorrupt } from "./compare-sources.ts";
import { comparePositions } from "./history.ts";
import { createMembers, type CreationContext, removeLeftovers } from "./create-members.ts";
import { membersAfter, nameOf } from "./new-cluster-members.ts";
import { openSources, type Sources } from "./open-sources.ts";
import type { Plan } from "./plan.ts";
import { selectSource, type Selection, type State } from "./select-source.ts";
import type { LockedSource } from "./read-source.ts";
import { checkTargets, clusterIdOf, entriesOf, planRecovery } from "./planner.ts";
import { type CopyStrategy, selectCopyStrategy } from "./disk-space.ts";
import type { Source } from "./source.ts";

export interface RecoveryOptions extends Sources {
  /** One of `from`: use only that source. */
  readonly use?: string | undefined;
  readonly to?: string | undefined;
  readonly initialCluster?: string | undefined;
  readonly tls?: Pick<ClientTls, "certFile" | "keyFile"> | undefined;
}

/** Keeps the disks locked until it is executed or released. */
export interface Prepared {
  readonly findings: Findings;
  /** Undefined if no recovery is possible; {@link refusal} gives the reason. */
  readonly work: Work | undefined;
  readonly refusal: string | undefined;
  readonly unlockDatabases: () => void;
  readonly release: () => void;
}

export interface Findings {
  readonly clusterId: bigint;
  /** The members of the old cluster, according to the sources. */
  readonly members: readonly ClusterMember[];
  readonly selection: Selection;
  readonly comparison: SourceComparison;
  readonly probes: readonly PeerProbe[];
  readonly nowMs: number;
}

export interface Work {
  readonly plan: Plan;
  readonly state: State;
  readonly strategy: CopyStrategy;
  readonly entries: readonly Entry[];
}

/** @throws {Error} for invalid options, and disks that are in use. */
export async function prepare(platform: Platform, options: RecoveryOptions): Promise<Prepared> {
  const locked = await openSources(platform.disk, options);
  const release = (): void => {
    for (const source of locked) source.release();
  };
  const unlockDatabases = (): void => {
    for (const source of locked) source.unlockDatabase();
  };
  try {
    const disks = locked
      .map(({ source }) => source)
      .filter(isOwnDisk)
      .map(({ name }) => name);
    removeLeftovers(platform, disks, options.to ?? "");
    return { ...(await assess(platform, options, locked)), unlockDatabases, release };
  } catch (error) {
    release();
    throw error;
  }
}

/** Whether the source is a local data directory and not a temporary copy. */
function isOwnDisk({ kind, isHere, home }: Source): boolean {
  return kind === "disk" && isHere && home === undefined;
}

async function assess(
  platform: Platform,
  options: RecoveryOptions,
  locked: readonly LockedSource[],
): Promise<Omit<Prepared, "unlockDatabases" | "release">> {
  const { disk, clock } = platform;
  const { from, use = "", tls = {} } = options;
  const given = locked.map(({ source }) => source);
  if (use !== "" && !from.includes(use)) throw new Error(`--use ${use} is not one of the --from sources`);
  const comparison = await compareSources(platform, given);
  // With --use the operator has decided, whatever the other sources hold.
  const sources = given.map((source, at) => (from[at] === use ? source : withoutCorrupt(source, comparison)));
  const selection = selectSource(sources, use === "" ? undefined : [sources[from.indexOf(use)]]);
  const { best, missing } = selection;
  const entries = best === undefined || missing.length > 0 ? [] : entriesOf(disk, best, selection);
  const members = [...membersAfter(best?.database, entries)].sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  const clusterId = clusterIdOf(sources, members);
  const probes = await probePeers(platform, members, clusterId, tls);
  const findings = { clusterId, members, selection, comparison, probes, nowMs: clock.now() };
  const overridable = refuseRunningMember(probes, sources) ?? refuseDisagreement(findings, given);
  const refusal = refusalOf(selection, members) ?? refuseLiveQuorum(probes) ?? (use === "" ? overridable : undefined);
  if (refusal !== undefined || best === undefined) return { findings, work: undefined, refusal };
  const verified = use === "" ? verifiedEquivalent(best, sources, comparison) : undefined;
  // On a full disk only a member's own database may be usable.
  const preferred = verified && (await planWork(platform, options, findings, verified).catch(() => undefined));
  return {
    findings,
    work: preferred ?? (await planWork(platform, options, findings, best, entries)),
    refusal: undefined,
  };
}

async function planWork(
  { disk, random }: Platform,
  { to = "", initialCluster = "" }: RecoveryOptions,
  { clusterId, selection, nowMs }: Findings,
  state: State,
  entries = entriesOf(disk, state, selection),
): Promise<Work> {
  const sources = selection.assessments.map(({ source }) => source);
  const token = `recovered-${formatId(clusterId)}-${random.uint32().toString(16)}${random.uint32().toString(16)}`;
  const plan = planRecovery(disk, { sources, state, entries, initialCluster, to, token, nowMs });
  checkTargets(disk, plan);
  return { plan, state, entries, strategy: await selectCopyStrategy(disk, plan, state) };
}

/** No second database has the last rows of the newest one. An older database and checksummed WAL entries may give the same state. */
function verifiedEquivalent(
  best: State,
  sources: readonly Source[],
  { verified }: SourceComparison,
): State | undefined {
  if (best.database === undefined || verified.has(best.database)) return undefined;
  const { best: other, missing } = selectSource(
    sources.map((source) => ({ ...source, databases: source.databases.filter((database) => verified.has(database)) })),
  );
  const isEquivalent = other?.database !== undefined && comparePositions(other.history.end, best.history.end) === 0;
  return isEquivalent && missing.length === 0 ? other : undefined;
}

function refuseDisagreement(
  { comparison, selection: { best } }: Findings,
  given: readonly Source[],
): string | undefined {
  if (comparison.disputes.length > 0) {
    return (
      `the sources differ and no version has a majority: ${comparison.disputes.join("; ")}. Add another member's disk with --from, ` +
      "move the corrupt database away, or select the source that you trust with --use"
    );
  }
  const newest = selectSource(given).best;
  if (best === undefined || newest === undefined || comparePositions(best.history.end, newest.history.end) >= 0)
    return undefined;
  return "only a corrupt database leads to the newest writes. Select its source with --use to keep them, or omit it to discard them";
}

function refusalOf({ best, missing }: Selection, members: readonly ClusterMember[]): string | undefined {
  if (best === undefined) {
    return "no source is usable: no database is intact, and no WAL starts at index 1. Add a backup with --from";
  }
  if (missing.length > 0) {
    const names = missing.map(({ name }) => name).join(", ");
    return (
      `the best state needs the data of ${names}, which is on another machine: pass that path instead of its descriptor to copy it with ssh; or run ` +
      "quorate recover there, with the descriptors of the local disks. To continue without it, omit its descriptor"
    );
  }
  return members.length === 0 ? "the sources contain no membership" : undefined;
}

/** Creates the new cluster. The disks are unlocked when the promise settles. */
export async function executeRecovery(
  context: Omit<CreationContext, "strategy">,
  prepared: Prepared,
  work: Work,
): Promise<void> {
  const { plan, state, entries } = work;
  try {
    const creation = { ...context, strategy: work.strategy, unlockDatabases: prepared.unlockDatabases };
    await createMembers(creation, plan, { database: state.database?.path, entries });
  } finally {
    prepared.release();
  }
}
