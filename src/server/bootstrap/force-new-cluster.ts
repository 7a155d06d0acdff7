/**
 * `--force-new-cluster`: turns one member's data into a one-member cluster after quorum loss.
 *
 *     WAL        1 ─────── committed ─────── last │ promote this member, remove all others
 *                                    ▲            ▲
 *                etcd drops the entries here      quorate commits all of them
 *
 * A member learns the commit index late, so entries after it may have been acknowledged to clients. No member remains
 * that could overwrite them, so they are kept. If the database is ahead of the WAL, as with volumes copied at different
 * times, the WAL continues after a Raft snapshot of the database, as it does after a snapshot from a leader.
 *
 * Nothing is written until all startup checks have passed. The write is then atomic or can be repeated. Source: etcd
 * server/etcdserver/bootstrap.go and server/storage/util.go.
 */
import { type ClusterMember, confChangeContextToJson, formatId, memberToJson } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { BackendReader } from "../../storage/backend/bucket.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { quarantineSnapshotsAfter, saveSnapshot } from "../../storage/snap/snap-files.ts";
import type { WalSnapshot } from "../../storage/wal/wal-snapshot.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { decodeConfChange, encodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import {
  type ConfChange,
  ConfChangeType,
  type ConfState,
  createConfState,
  type Entry,
  EntryType,
  type HardState,
  NONE,
  type Snapshot,
} from "../../wire/raft/types.ts";
import { MismatchedDataError } from "../contract/start-error.ts";

/** The peer URL that etcd assumes for a member that is missing from its own WAL. */
const PEER_URL_FALLBACK = "http://localhost:2380";

/** A member's newest Raft snapshot and the WAL after it. */
export interface History {
  readonly snapshot: Snapshot | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

export interface FoundHistory extends History {
  /** The snapshot record from which the WAL was read. */
  readonly from: WalSnapshot;
}

export interface ForcedHistory extends History {
  /** The entries that are not on disk yet. The first may overwrite an existing entry and all after it. */
  readonly added: readonly Entry[];
}

export interface LogToForce extends History {
  readonly memberId: bigint;
  /** Entries up to here were applied, so they were committed, even if the HardState's commit index is lower. */
  readonly consistentIndex: number;
}

/** The Raft log of the surviving member. */
export class SurvivingLog {
  /** Entries up to this index are known to be committed. */
  readonly committed: number;
  readonly #log: LogToForce;

  constructor(log: LogToForce) {
    this.#log = log;
    this.committed = Math.max(log.hardState.commit, log.consistentIndex);
  }

  /** All entries, with an uncommitted removal of this member replaced by an empty entry. */
  kept(): readonly Entry[] {
    const { entries, memberId } = this.#log;
    return entries.map((entry) =>
      entry.index > this.committed && removes(entry, memberId) ? emptyEntry(entry) : entry,
    );
  }

  /** The new log: the kept entries, followed by the changes that leave this member as the only voter. */
  force(): ForcedHistory {
    const { memberId, snapshot, hardState } = this.#log;
    const entries = this.kept();
    const firstReplaced = entries.findIndex((entry, position) => entry !== this.#log.entries[position]);
    const lastIndex = lastIndexOf({ snapshot, entries });
    const changes = changesTo(memberId, membersOf(snapshot, entries));
    const added = changes.map((change, position) => ({
      type: EntryType.ConfChange,
      term: hardState.term,
      index: lastIndex + 1 + position,
      data: encodeConfChange(change),
    }));
    return {
      snapshot,
      entries: [...entries, ...added],
      added: [...(firstReplaced === -1 ? [] : entries.slice(firstReplaced)), ...added],
      hardState: { ...hardState, commit: lastIndex + added.length },
    };
  }
}

/**
 * Completes the history. If the database is ahead of the WAL, or the file of the WAL's starting snapshot is missing, a
 * snapshot of the database replaces the entries that it covers.
 *
 * @throws {MismatchedDataError} if the database belongs to another cluster.
 */
export function completeHistory(
  found: FoundHistory,
  { memberId, backend, membership }: { memberId: bigint; backend: Backend; membership: Membership },
): History {
  const { from } = found;
  const index = readConsistentIndex(backend);
  const hasBaseSnapshot = found.snapshot !== undefined || from.index === 0;
  if (hasBaseSnapshot && index <= (found.entries.at(-1)?.index ?? from.index)) return found;
  if (membership.member(memberId) === undefined) {
    throw new MismatchedDataError(
      `the database is ahead of the WAL and does not list member ${formatId(memberId)}, which owns the WAL: it ` +
        "belongs to another cluster; replace it with the correct database",
    );
  }
  return historyFromDatabase(found, { backend, membership });
}

/**
 * A snapshot of the database, and the entries after it.
 *
 * @param term - the term of the last applied entry, which databases from before 3.5 do not store.
 */
export function historyFromDatabase(
  found: History,
  { backend, membership }: { readonly backend: BackendReader; readonly membership: Membership },
  term: number = readTerm(backend) || found.hardState.term,
): History & { readonly snapshot: Snapshot } {
  const { hardState } = found;
  const index = readConsistentIndex(backend);
  // After a restore, the stored ConfState still describes the former cluster.
  const confState = { ...createConfState(), ...confStateOf(membership.members()) };
  return {
    snapshot: { data: membership.toV2Store(), metadata: { index, term, confState } },
    entries: found.entries.filter((entry) => entry.index > index),
    hardState: {
      term: Math.max(term, hardState.term),
      vote: term > hardState.term ? NONE : hardState.vote,
      commit: Math.max(index, hardState.commit),
    },
  };
}

export function confStateOf(members: readonly ClusterMember[]): Pick<ConfState, "voters" | "learners"> {
  return {
    voters: members.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    learners: members.filter(({ isLearner }) => isLearner).map(({ id }) => id),
  };
}

/** Writes the difference between `before` and the forced history. Durable when the promise resolves. */
export async function saveForced(
  { disk, snapDir, wal }: { readonly disk: Disk; readonly snapDir: string; readonly wal: Wal },
  before: History,
  { snapshot, added, hardState }: ForcedHistory,
): Promise<void> {
  // A snapshot that was received but never committed would become valid when the new history passes its index.
  await quarantineSnapshotsAfter(disk, snapDir, snapshot?.metadata.index ?? 0);
  const newSnapshot = snapshot === before.snapshot ? undefined : snapshot;
  if (newSnapshot !== undefined) await saveSnapshot(disk, snapDir, newSnapshot);
  const isAppended = newSnapshot === undefined && (added.length === 0 || added[0].index > lastIndexOf(before));
  // Overwriting entries must be atomic, so start a new segment.
  if (!isAppended) wal.cut();
  await new Promise<void>((resolve, reject) => {
    const done = (error?: Error): void => (error === undefined ? resolve() : reject(error));
    if (newSnapshot !== undefined) wal.saveSnapshot(newSnapshot.metadata, () => undefined);
    wal.save(hardState, added, true, done);
  });
}

function lastIndexOf({ snapshot, entries }: Pick<History, "snapshot" | "entries">): number {
  return entries.at(-1)?.index ?? snapshot?.metadata.index ?? 0;
}

/** Whether the entry removes this member. */
function removes(entry: Entry, memberId: bigint): boolean {
  if (entry.type !== EntryType.ConfChange) return false;
  const { type, nodeId } = decodeConfChange(entry.data);
  return type === ConfChangeType.RemoveNode && nodeId === memberId;
}

function emptyEntry({ term, index }: Entry): Entry {
  return { type: EntryType.Normal, term, index, data: new Uint8Array(0) };
}

/** Add or promote this member first, so that the configuration always has a voter. */
function changesTo(memberId: bigint, members: ReadonlyMap<bigint, { readonly isLearner: boolean }>): ConfChange[] {
  const changes: ConfChange[] = [];
  const self = members.get(memberId);
  if (self === undefined) changes.push(addition(memberId));
  else if (self.isLearner) changes.push(promotion(memberId));
  for (const nodeId of [...members.keys()].sort((a, b) => (a < b ? -1 : 1))) {
    if (nodeId === memberId) continue;
    changes.push({ id: 0n, type: ConfChangeType.RemoveNode, nodeId, context: new Uint8Array(0) });
  }
  return changes;
}

function addition(id: bigint): ConfChange {
  const member = { id, peerUrls: [PEER_URL_FALLBACK], isLearner: false, name: "", clientUrls: [] };
  return { id: 0n, type: ConfChangeType.AddNode, nodeId: id, context: Buffer.from(memberToJson(member), "utf8") };
}

function promotion(id: bigint): ConfChange {
  const member = { id, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
  const context = confChangeContextToJson({ member, isPromote: true });
  return { id: 0n, type: ConfChangeType.AddNode, nodeId: id, context: Buffer.from(context, "utf8") };
}

/** Voters and learners after the entries. */
function membersOf(
  snapshot: Snapshot | undefined,
  entries: readonly Entry[],
): Map<bigint, { readonly isLearner: boolean }> {
  const { voters = [], learners = [] } = snapshot?.metadata.confState ?? {};
  const members = new Map(voters.map((id) => [id, { isLearner: false }]));
  for (const id of learners) members.set(id, { isLearner: true });
  for (const entry of entries) {
    if (entry.type !== EntryType.ConfChange) continue;
    const { type, nodeId } = decodeConfChange(entry.data);
    if (type === ConfChangeType.RemoveNode) members.delete(nodeId);
    else if (type !== ConfChangeType.UpdateNode) {
      members.set(nodeId, { isLearner: type === ConfChangeType.AddLearnerNode });
    }
  }
  return members;
}
