/** The flags with which a command reads a snapshot file instead of a cluster. */
import type { FlagSpec } from "../shared/flags.ts";

export const snapshotFlags: readonly FlagSpec[] = [
  {
    name: "snapshot",
    type: "string",
    initial: "",
    usage: "read this snapshot or database file, not a cluster",
    completes: "file",
  },
  {
    name: "identity-file",
    type: "string",
    initial: "",
    usage: "file with age identities, for an encrypted snapshot",
    completes: "file",
  },
];
