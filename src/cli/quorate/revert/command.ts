/** `quorate revert`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { changeFlags } from "../changes/change-flags.ts";
import { valueFlags } from "../get/value-flags.ts";
import { archiveFlags } from "../history/archive-flags.ts";

export const revertCommand: Command = {
  name: "revert",
  synopsis: "[<prefix>] --since <time or revision>",
  summary: "Gives the keys that changed between two times or revisions their earlier values",
  description: `Reverts what "quorate changes" lists for the same flags. Prints a plan and asks for confirmation. Never overwrites a
write that the plan did not show, and can be repeated with the revisions that it prints. A relative --since needs --dry-run. Existing
Kubernetes objects change only when you run the kubectl commands that it prints; their manifests are in a private directory in TMPDIR.`,
  example: `  quorate revert --namespace shop --since 14:00 --until 14:10 --from s3://backups/etcd --manager helm
  quorate revert /config/ --since 4711 --dry-run --diff`,
  exitCodes: {
    0: "The plan is complete, and was printed or carried out. Its kubectl commands remain to be run.",
    1: "The history cannot be read, the plan was not confirmed, or a write failed.",
    3: "The result is partial: keys were skipped, the history has a gap, or the backup is in doubt.",
  },
  showsProgress: "always",
  flags: [
    ...changeFlags,
    { name: "dry-run", type: "bool", initial: false, usage: "print the plan and change nothing" },
    { name: "yes", shorthand: "y", type: "bool", initial: false, usage: "do not ask for confirmation" },
    { name: "diff", type: "bool", initial: false, usage: "show the fields that each step changes" },
    {
      name: "overwrite",
      type: "bool",
      initial: false,
      usage: "also revert keys that changed after --until, that other managers wrote too, or that a lease holds",
    },
    {
      name: "detach-leases",
      type: "bool",
      initial: false,
      usage: "restore values whose lease has expired, without a lease",
    },
    ...valueFlags,
    ...archiveFlags,
  ],
  run: async (invocation) => (await import("./run.ts")).runRevert(invocation),
};
