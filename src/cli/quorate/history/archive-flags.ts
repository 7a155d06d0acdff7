/** The flags with which `history` and `undelete` read compacted history from a backup repository. */
import type { FlagSpec } from "../../shared/flags.ts";
import { baseFlag, repositoryFlags } from "../backup/repository-flags.ts";

export const archiveFlags: readonly FlagSpec[] = [
  {
    name: "from",
    completes: "file",
    type: "string",
    initial: "",
    usage: "backup to read: a repository (directory or s3://bucket/prefix), a snapshot file, or a directory of them",
  },
  baseFlag,
  ...repositoryFlags,
  {
    name: "cluster-id",
    type: "string",
    initial: "",
    usage: "use only the backups of this cluster, by hexadecimal ID (default: the running cluster)",
  },
];

/** For the commands that search backwards. */
export const searchAllFlag: FlagSpec = {
  name: "search-all",
  type: "bool",
  initial: false,
  usage: "with --from: search all backups for keys that the recent ones lack, however long it takes",
};
