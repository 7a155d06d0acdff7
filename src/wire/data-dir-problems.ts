/** What `Status.errors` and the health checks report about a member's data directory. Not in etcd, which exits instead. */
export const dataDirProblems = {
  displaced: "the WAL or the database was moved, deleted or replaced",
  unreadable: "the database is corrupt or cannot be read",
  stalled: "the disk has stalled, so this member does not count toward a quorum",
  unpurged: "obsolete WAL or snapshot files cannot be purged",
} as const;

/** Such a member serves clients, but another voter must not stop on its account. */
export function hasStalledDisk(status: { readonly errors: readonly string[] } | undefined): boolean {
  return status?.errors.includes(dataDirProblems.stalled) === true;
}

export type DataDirProblem = keyof typeof dataDirProblems;
