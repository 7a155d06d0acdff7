/** `quorate backup follow`: flags and help. The follower is loaded only when it runs. */
import { defaultBaseIntervalMs, defaultIntervalMs } from "../../../backup/backup-settings.ts";
import type { Command } from "../../shared/command.ts";
import { directoryFlag } from "./list-command.ts";
import { allowUnencryptedFlag, recipientFlags } from "./recipients.ts";
import { s3WriteFlags } from "./repository-flags.ts";

export const followCommand: Command = {
  name: "follow",
  summary: "Backs up a member continuously from its WAL, for a restore of upstream etcd to a point in time",
  description:
    "Runs on the machine of an etcd 3.5, 3.6 or 3.7 member until it is stopped, and writes the repository of a continuous backup. " +
    "--endpoints must name that member; with authentication, the user needs the root role. The member's files are only read. " +
    "One follower may run for each member, all with the same --dir. The work directory holds an unencrypted replica of the " +
    "database, and needs three times its size. On the member's volume, that size plus 128 MiB must stay free too. " +
    "Keep it across restarts: writes that no replica has checked become a gap in the backup. " +
    "See docs/operations/backup-follower.md.",
  example:
    "quorate backup follow --data-dir /var/lib/etcd --endpoints https://127.0.0.1:2379 --dir s3://bucket/prefix --retention 30d",
  exitCodes: {
    0: "The follower was stopped by a signal.",
    1: "The member, the repository, the work directory or the --listen address cannot be used. Nothing was written.",
    2: "The login failed. Nothing was written.",
  },
  ignoresOtherFormats: true,
  flags: [
    {
      name: "data-dir",
      completes: "directory",
      type: "string",
      initial: "",
      usage: "the member's data directory",
    },
    {
      name: "wal-dir",
      completes: "directory",
      type: "string",
      initial: "",
      usage: "the member's --wal-dir, if it has one",
    },
    directoryFlag,
    ...recipientFlags,
    allowUnencryptedFlag,
    ...s3WriteFlags,
    {
      name: "work-dir",
      completes: "directory",
      type: "string",
      initial: "",
      usage: "directory for the replica and for a base before its upload; default: one in ~/.cache/quorate",
    },
    { name: "interval", type: "duration", initial: defaultIntervalMs, usage: "time between two uploads of changes" },
    { name: "base-interval", type: "duration", initial: defaultBaseIntervalMs, usage: "time between two bases" },
    {
      name: "retention",
      type: "string",
      initial: "",
      usage: "bases to retain: a number (14), a maximum age (30d) or both (14,30d); default: all",
    },
    {
      name: "listen",
      type: "string",
      initial: "127.0.0.1:2384",
      usage: "HOST:PORT for /metrics, /health and /livez over plain HTTP; empty disables them",
    },
  ],
  requiredFlags: ["data-dir", "dir"],
  run: async (invocation) => (await import("./follow/run.ts")).runFollower(invocation),
};
