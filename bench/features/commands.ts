/** The command lines. `out` is a path that does not exist yet, and `backup` a repository with one snapshot of the member. */
import { keyAt, part } from "./site.ts";

export interface Paths {
  readonly snapshot: string;
  readonly backup: string;
  readonly out: string;
  /** The flags that name the member. */
  readonly member: readonly string[];
}

type Commands = Record<string, (paths: Paths) => string[]>;

const key = keyAt(0);

export const commands: Record<"etcdctl" | "etcdutl" | "quorate", Commands> = {
  etcdctl: {
    get: ({ member }) => ["get", key, ...member],
    put: ({ member }) => ["put", "/scratch/key", "value", ...member],
    list: ({ member }) => ["get", "--prefix", part, ...member],
    "list-json": ({ member }) => ["get", "--prefix", part, "--write-out=json", ...member],
    "list-fields": ({ member }) => ["get", "--prefix", part, "--write-out=fields", ...member],
    status: ({ member }) => ["endpoint", "status", "--write-out=table", ...member],
    save: ({ member, out }) => ["snapshot", "save", out, ...member],
  },
  etcdutl: {
    status: ({ snapshot }) => ["snapshot", "status", snapshot],
    restore: ({ snapshot, out }) => ["snapshot", "restore", snapshot, `--data-dir=${out}`],
    hashkv: ({ out }) => ["hashkv", `${out}/member/snap/db`],
    defrag: ({ out }) => ["defrag", `--data-dir=${out}`],
  },
  quorate: {
    doctor: ({ member }) => ["doctor", ...member],
    space: ({ member }) => ["space", ...member],
    "space-file": ({ snapshot }) => ["space", `--snapshot=${snapshot}`],
    list: ({ member }) => ["get", "--prefix", part, ...member],
    "list-file": ({ snapshot }) => ["get", "--prefix", part, `--snapshot=${snapshot}`],
    changes: ({ member }) => ["changes", part, "--since=1", ...member],
    history: ({ member }) => ["history", key, ...member],
    save: ({ member, out }) => ["backup", "save", `--dir=${out}`, ...member],
    verify: ({ backup }) => ["backup", "verify", backup],
    restore: ({ backup, out }) => ["restore", `--from=${backup}`, `--data-dir=${out}`],
    "history-backup": ({ backup, member }) => ["history", key, `--from=${backup}`, ...member],
  },
};
