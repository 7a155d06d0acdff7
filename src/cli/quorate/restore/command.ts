/** `quorate restore`: restores a member's data directory from a backup repository, to any restorable point. */
import { memberFlags } from "../../etcdutl/commands/snapshot.ts";
import type { Command } from "../../shared/command.ts";
import { baseFlag, repositoryFlags } from "../backup/repository-flags.ts";

export const restoreCommand: Command = {
  name: "restore",
  summary: "Restores a member's data directory from a backup repository, to a time, a revision or the latest state",
  description:
    "Downloads a base, replays the changes after it, and writes the data directory of one member of a new cluster. " +
    "Stop the API servers and all old members first. Without --to-time, --to-revision or --to-index, it restores the latest state. " +
    "Restore one member, and pass the flags that it prints to the others.",
  example:
    'quorate restore --from s3://backups/etcd --to-time "20m ago" --dry-run\n' +
    "quorate restore --from s3://backups/etcd --data-dir /var/lib/etcd",
  exitCodes: {
    1: "Nothing was restored; the command can be repeated. If the target is bad or ambiguous, the error has a command for each choice.",
  },
  isOffline: true,
  showsProgress: "always",
  flags: [
    {
      name: "from",
      type: "string",
      initial: "",
      usage: "backup directory, s3://bucket/prefix, snapshot file, or directory of snapshot files",
      completes: "file",
    },
    {
      name: "to-time",
      type: "string",
      initial: "",
      usage: 'restore the state at this time: RFC 3339, "2026-12-25 14:05" (local time) or "20m ago"',
    },
    {
      name: "to-revision",
      type: "unsigned",
      initial: 0n,
      usage: "restore the state right after the write of this revision",
    },
    {
      name: "to-index",
      type: "unsigned",
      initial: 0n,
      usage: "restore the state after this Raft entry, as printed for the other members",
    },
    {
      name: "cluster-id",
      type: "string",
      initial: "",
      usage: "use only the backups of this cluster, by hexadecimal ID",
    },
    { name: "dry-run", type: "bool", initial: false, usage: "print the plan and change nothing" },
    ...memberFlags,
    {
      name: "bump-revision",
      type: "unsigned",
      initial: 0n,
      usage:
        "raise the revision by this much, as printed for the other members; 0 keeps the revision and the history; default: from the clock, beyond the revisions of all earlier restores",
    },
    {
      name: "mark-compacted",
      type: "bool",
      initial: true,
      usage: "compact at the raised revision; required unless --bump-revision is 0",
    },
    baseFlag,
    ...repositoryFlags,
  ],
  requiredFlags: ["from"],
  run: async (invocation) => (await import("./run.ts")).runRestore(invocation),
};
