/** `quorate history`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { valueFlags } from "../get/value-flags.ts";
import { archiveFlags } from "./archive-flags.ts";

export const historyCommand: Command = {
  name: "history",
  synopsis: "<key>",
  summary: "Lists the versions of a key, newest first, with the changes between them",
  example: "  quorate history /registry/deployments/shop/web",
  flags: [
    { name: "limit", type: "unsigned", initial: 20n, usage: "maximum number of versions, 1 to 1000" },
    { name: "before", type: "unsigned", initial: 0n, usage: "list only versions with a lower revision" },
    ...valueFlags,
    ...archiveFlags,
  ],
  run: async (invocation) => (await import("./run.ts")).runHistory(invocation),
};
