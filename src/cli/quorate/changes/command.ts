/** `quorate changes`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { valueFlags } from "../get/value-flags.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { changeFlags } from "./change-flags.ts";

export const changesCommand: Command = {
  name: "changes",
  synopsis: "[<prefix>]",
  summary: "Lists the keys that were created, changed and deleted between two times or revisions",
  description: `Lists each written key with the time, the revision and Kubernetes' field manager, and dependents below their owner.
Leases, Events and changes of status alone are only counted. Without --from and --since, it reads all the history that the
cluster has not compacted.`,
  example: `  quorate changes --namespace shop --since 14:00 --until 14:10 --from s3://backups/etcd
  quorate changes /config/ --since 4711 --diff
  quorate changes --snapshot monday.db --snapshot tuesday.db`,
  exitCodes: {
    0: "The list is complete. It may be empty.",
    1: "The cluster, the repository or a snapshot cannot be read.",
    3: "The list may be incomplete: the history has a gap, or the backup is in doubt.",
  },
  showsProgress: "always",
  flags: [
    ...changeFlags,
    { name: "diff", type: "bool", initial: false, usage: "show each write, with the fields that it changed" },
    {
      name: "all",
      type: "bool",
      initial: false,
      usage: "also list Leases, Events and writes that left the content as it was",
    },
    {
      name: "snapshot",
      type: "string",
      initial: "",
      isRepeatable: true,
      completes: "file",
      usage: "compare two snapshot files; give it twice, the earlier file first",
    },
    ...valueFlags,
    ...archiveFlags,
  ],
  run: async (invocation) => (await import("./run.ts")).runChanges(invocation),
};
