/**
 * A restored database has applied only the bootstrap entries, so they determine its members and term. etcdctl 3.4 leaves
 * those of the former cluster in the database, because etcd 3.4 and 3.5 read the members from the `.snap` file.
 */
import { unlessCorrupt } from "../../base/corruption.ts";
import { MemberTable } from "../../membership/member-table.ts";
import type { Membership } from "../../membership/membership.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm, writeConsistentIndex } from "../../storage/backend/schema.ts";
import { readWal } from "../../storage/wal/wal-reader.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { BOOTSTRAP_TERM } from "../cluster/identity/log-history.ts";
import { applyChanges } from "./bootstrap-checks.ts";

/** The ConfChange entries of a WAL; none unless it is intact from index 1. */
export function readConfChanges(disk: Disk, walDir: string): readonly Entry[] {
  const read = unlessCorrupt(() => readWal(disk, walDir, { index: 0, term: 0 }, undefined, { through: Infinity }));
  return read?.contents.skipped.kept ?? [];
}

/** The members at `consistentIndex`; undefined unless all entries up to it are bootstrap entries among `changes`. */
export function restoredMembers(changes: readonly Entry[], consistentIndex: number): MemberTable | undefined {
  const applied = changes.filter(({ index, term }) => index <= consistentIndex && term === BOOTSTRAP_TERM);
  if (consistentIndex === 0 || applied.length < consistentIndex) return undefined;
  const table = new MemberTable();
  applyChanges(table, applied, Infinity);
  return table;
}

/** Corrects the members and the term of a restored database. Any other database is unchanged. */
export async function completeRestoredDatabase(
  { backend, membership }: { readonly backend: Backend; readonly membership: Membership },
  changes: readonly Entry[],
  log: Logger,
): Promise<void> {
  const index = readConsistentIndex(backend);
  const table = restoredMembers(changes, index);
  if (table === undefined) return;
  const hasChanged = membership.replaceMembers(table);
  if (!hasChanged && readTerm(backend) === BOOTSTRAP_TERM) return;
  writeConsistentIndex(backend, index, BOOTSTRAP_TERM);
  await backend.commit();
  log.info("replaced the former cluster's members in the restored database");
}
