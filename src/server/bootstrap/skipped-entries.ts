/**
 * Limits the memory of a restart. Of the entries that the database already contains, only as many are loaded as a running
 * member keeps for lagging followers:
 *
 *     snapshot on disk │ skipped │ loaded, already applied │ loaded, to be applied
 *                                ▲                         ▲
 *                  Raft starts here                        consistent index
 *
 * A first pass validates the WAL and, unless it is short, retains only entry sizes and configuration changes. A second
 * pass loads the entries. Raft then starts as if its log had been compacted in memory; nothing changes on disk. The terms
 * and checksums of the skipped entries are retained, because they can prove that a peer has another history.
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { MemberTable } from "../../membership/member-table.ts";
import type { Membership } from "../../membership/membership.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readStorageVersion } from "../../storage/backend/schema.ts";
import type { Skip, SkippedEntries, WalContents } from "../../storage/wal/wal-reader.ts";
import { type ConfState, createConfState, type Entry, EntryType, type Snapshot } from "../../wire/raft/types.ts";
import { checksumOf } from "../cluster/identity/log-history.ts";
import type { MemberConfig } from "../contract/config.ts";
import { applyChanges, membersAt } from "./bootstrap-checks.ts";
import { confStateOf } from "./force-new-cluster.ts";
import { v2WriteOf } from "./v2-wal-check.ts";

/** A WAL whose entries take at most this much memory is loaded in one pass. */
const SINGLE_PASS_BYTES_MAX = 8 << 20;

interface Stored {
  readonly config: MemberConfig;
  readonly snapDir: string;
  /** The snapshot on disk. */
  readonly snapshot: Snapshot | undefined;
  readonly backend: Backend;
  readonly membership: Membership;
}

export function firstPass({ memory }: MemberConfig): Skip {
  return { through: 0, allAboveBytes: Math.min(memory.raftLogBytes, SINGLE_PASS_BYTES_MAX) };
}

/** Chooses the entries to skip from the result of the first pass; undefined if all must be loaded. */
export function chooseSkip(stored: Stored, { hardState, skipped }: WalContents): Skip | undefined {
  const { config, snapshot, backend } = stored;
  const { sizes, kept } = skipped;
  const snapshotIndex = snapshot?.metadata.index ?? 0;
  const consistentIndex = readConsistentIndex(backend);
  const lastIndex = snapshotIndex + sizes.length;
  // One applied entry is always loaded, so that the member moves past the snapshot in memory before it saves one.
  let through = Math.min(consistentIndex, hardState.commit, lastIndex) - 1;
  const byCount = Math.max(snapshotIndex, through + 1 - config.snapshotCatchUpEntries);
  let bytes = 0;
  for (let index = lastIndex; index > Math.max(through, snapshotIndex); index--)
    bytes += sizes[index - snapshotIndex - 1];
  for (; through > byCount; through--) {
    bytes += sizes[through - snapshotIndex - 1];
    if (bytes > config.memory.raftLogBytes) break;
  }
  if (through <= snapshotIndex) return undefined;
  const applied = kept.filter(({ index }) => index <= consistentIndex);
  if (applied.some(({ index }) => index <= through) && !leadsToDatabase(stored, applied)) return undefined;
  // Only etcd 3.5 and older serve the v2 API, and they store no storage version.
  const mayHaveV2Writes = readStorageVersion(backend) === undefined;
  return { through, checksumOf, keeps: mayHaveV2Writes ? (entry) => v2WriteOf(entry) !== undefined : undefined };
}

/**
 * The snapshot from which Raft starts, and the members as of it. A snapshot after skipped entries has no payload: it is
 * never saved, and a follower gets a snapshot of the database.
 */
export function startAfterSkipped(
  { config, snapDir, snapshot }: Stored,
  { sizes, terms, kept }: SkippedEntries,
): { readonly snapshot: Snapshot | undefined; readonly table: MemberTable } {
  const table = membersAt(snapshot, snapDir);
  if (sizes.length === 0) return { snapshot, table };
  applyChanges(table, kept, config.maxLearners);
  const saved = snapshot?.metadata ?? { index: 0, confState: createConfState() };
  const hasChanges = kept.some(({ type }) => type === EntryType.ConfChange);
  const confState = hasChanges ? { ...createConfState(), ...confStateOf(table.list()) } : saved.confState;
  const metadata = { index: saved.index + sizes.length, term: terms[terms.length - 1], confState };
  return { snapshot: { data: emptyBytes, metadata }, table };
}

/**
 * Whether the changes turn the snapshot's configuration into that of the database. If not, they must be replayed, which
 * corrects the configuration or the database (see conf-change.ts).
 */
function leadsToDatabase({ config, snapDir, snapshot, membership }: Stored, changes: readonly Entry[]): boolean {
  const table = membersAt(snapshot, snapDir);
  if (snapshot !== undefined && !haveSameMembers(confStateOf(table.list()), snapshot.metadata.confState)) return false;
  applyChanges(table, changes, config.maxLearners);
  return haveSameMembers(confStateOf(table.list()), confStateOf(membership.members()));
}

type Members = Pick<ConfState, "voters" | "learners">;

function haveSameMembers(a: Members, b: Members): boolean {
  return (["voters", "learners"] as const).every(
    (role) => a[role].length === b[role].length && a[role].every((id) => b[role].includes(id)),
  );
}
