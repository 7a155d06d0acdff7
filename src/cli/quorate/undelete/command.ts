/** `quorate undelete`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { scopeFlags } from "../history/scope-flags.ts";

export const undeleteCommand: Command = {
  name: "undelete",
  synopsis: "<prefix> | --namespace <name>",
  summary: "Restores deleted keys or a Kubernetes namespace while the cluster runs",
  description: `Restores the keys that the latest deletion removed, each with the last value that it had. With --rev or --time it
restores the keys of that moment instead. Prints a plan and asks for confirmation. Never overwrites a key, and can be repeated
after an interruption.`,
  example: `  quorate undelete --namespace shop
  quorate undelete --namespace shop --from s3://backups/etcd
  quorate undelete /config/ --rev 4711 --dry-run`,
  exitCodes: {
    0: "The plan was carried out or printed. It may have skipped keys.",
    1: "No deletion was found, the plan was not confirmed, or not all of it was written.",
  },
  showsProgress: "always",
  flags: [
    ...scopeFlags,
    {
      name: "rev",
      type: "unsigned",
      initial: 0n,
      usage: "restore the keys of this revision (default: the one before the latest deletion)",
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
    ...archiveFlags,
  ],
  run: async (invocation) => (await import("./run.ts")).runUndelete(invocation),
};
