/** `etcdctl options`: lists the global flags, which etcdctl 3.7 shows nowhere else. */
import type { Command } from "../../shared/command.ts";
import { plainFlags } from "../../shared/usage.ts";
import { globalFlags } from "../global-flags.ts";

export const optionsCommand: Command = {
  name: "options",
  summary: "Show the global command-line flags",
  run({ terminal }) {
    terminal.output.write(`The following options can be passed to any command:\n\n${plainFlags(globalFlags)}`);
  },
};
