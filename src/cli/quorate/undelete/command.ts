/** `quorate undelete`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { encryptionConfigFlag } from "../get/value-flags.ts";
import { archiveFlags, searchAllFlag } from "../history/archive-flags.ts";
import { scopeFlags } from "../history/scope-flags.ts";

export const undeleteCommand: Command = {
  name: "undelete",
  synopsis: "<prefix> | --key <key>... | --namespace <name>",
  summary: "Restores deleted keys or a Kubernetes namespace while the cluster runs",
  description: `Restores the keys that the latest deletion removed, each with the last value that it had, and the Kubernetes objects
that were deleted with them. --key restores exactly the named keys, --deletion selects an older deletion, and --rev or --time
the keys of that moment. Prints a plan and asks for confirmation. Never overwrites a key, skips what the API server cannot read,
and can be repeated after an interruption.`,
  example: `  quorate undelete --namespace shop
  quorate undelete --namespace shop --from s3://backups/etcd
  quorate undelete --key /config/db --key /config/cache
  quorate undelete /config/ --deletion 4711 --dry-run`,
  exitCodes: {
    0: "Everything that was selected is back, or would be with --dry-run.",
    1: "No deletion was found, the backup does not cover the time, the plan was not confirmed, or writing failed.",
    3: "The result is partial: selected keys were skipped, or the history may hide some.",
  },
  showsProgress: "always",
  flags: [
    ...scopeFlags,
    {
      name: "deletion",
      type: "unsigned",
      initial: 0n,
      usage: "restore the deletion that removed a key at this revision (default: the latest)",
    },
    {
      name: "rev",
      type: "unsigned",
      initial: 0n,
      usage: "restore the keys of this revision",
    },
    {
      name: "time",
      type: "string",
      initial: "",
      usage: 'restore the keys of this time, such as "20m ago"; needs --from',
    },
    { name: "dry-run", type: "bool", initial: false, usage: "print the plan and change nothing" },
    { name: "yes", shorthand: "y", type: "bool", initial: false, usage: "do not ask for confirmation" },
    {
      name: "keep-uids",
      type: "bool",
      initial: false,
      usage: "keep the UIDs of Kubernetes owners; requires a restart of the controller manager",
    },
    {
      name: "detach-leases",
      type: "bool",
      initial: false,
      usage: "restore keys whose lease has expired, without a lease",
    },
    {
      name: "max-txn-ops",
      type: "unsigned",
      initial: 128n,
      usage: "keys in one transaction; raise it if the members allow more",
    },
    encryptionConfigFlag,
    ...archiveFlags,
    searchAllFlag,
  ],
  run: async (invocation) => (await import("./run.ts")).runUndelete(invocation),
};
