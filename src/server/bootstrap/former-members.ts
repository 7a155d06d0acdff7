/**
 * Corrects a database that was used after a restore by etcdctl 3.4 and still lists the former cluster's members (see
 * restored-database.ts). Raft takes its configuration from the snapshot, which therefore decides on every ID that no
 * later entry changes.
 */
import { MemberTable } from "../../membership/member-table.ts";
import { formatId } from "../../membership/member.ts";
import { type Membership, readMemberTable } from "../../membership/membership.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readStorageVersion, readTerm } from "../../storage/backend/schema.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { BOOTSTRAP_TERM } from "../cluster/identity/log-history.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import { membersAt } from "./bootstrap-checks.ts";
import { isAheadOf, type StoredLog, termAt } from "./stored-log.ts";

interface OpenDatabase {
  readonly backend: Backend;
  readonly membership: Membership;
  readonly dirs: DataDir;
  readonly log: Logger;
}

export function dropFormerMembers(
  { backend, membership, dirs, log }: OpenDatabase,
  { snapshot, read }: StoredLog,
): void {
  if (snapshot === undefined || isAheadOf(read, backend)) return;
  const isRestored = read.from.term === BOOTSTRAP_TERM;
  // Versions that store a storage version derive their snapshots from the database.
  if (!isRestored && readStorageVersion(backend) !== undefined) return;
  const changed = [...read.contents.skipped.kept, ...read.contents.entries]
    .filter(({ type }) => type === EntryType.ConfChange)
    .map(({ data }) => decodeConfChange(data).nodeId);
  const { voters, learners } = snapshot.metadata.confState;
  const unchanged = [...voters, ...learners].filter((id) => !changed.includes(id));
  const stored = readMemberTable(backend);
  const missing = membersAt(snapshot, dirs.snapDir)
    .list()
    .filter(({ id }) => unchanged.includes(id) && stored.get(id) === undefined);
  // A database that lacks members may also belong to another cluster.
  if (missing.length > 0 && !(isRestored && termAt(read, readConsistentIndex(backend)) === readTerm(backend))) return;
  const members = [...stored.list().filter(({ id }) => unchanged.includes(id) || changed.includes(id)), ...missing];
  const removed = stored.removedIds().filter((id) => !unchanged.includes(id));
  if (!membership.replaceMembers(new MemberTable(members, removed))) return;
  log.warn("corrected the members in the database from the Raft snapshot", {
    "member-ids": members.map(({ id }) => formatId(id)),
  });
}
