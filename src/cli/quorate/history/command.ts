/** `quorate history`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { valueFlags } from "../get/value-flags.ts";
import { archiveFlags, searchAllFlag } from "./archive-flags.ts";
import { nameFlags } from "./scope-flags.ts";

export const historyCommand: Command = {
  name: "history",
  synopsis: "<key> | <type>/<name>",
  summary: "Lists the versions of a key, newest first, with the changes between them",
  description:
    "Lists the versions of a key that the cluster has not compacted, each with its difference from the previous one. " +
    "With --from, older versions come from a backup, and a continuous one adds the times. Kubernetes objects show their field manager.",
  exitCodes: {
    1: "The key has no history, or the cluster or repository cannot be read.",
    2: "Authentication failed, or this node's certificates cannot be read.",
  },
  example: "  quorate history /registry/deployments/shop/web",
  showsProgress: "always",
  flags: [
    { name: "limit", type: "unsigned", initial: 20n, usage: "maximum number of versions, 1 to 1000" },
    { name: "before", type: "unsigned", initial: 0n, usage: "list only versions with a lower revision" },
    ...nameFlags,
    ...valueFlags,
    ...archiveFlags,
    searchAllFlag,
  ],
  run: async (invocation) => (await import("./run.ts")).runHistory(invocation),
};
