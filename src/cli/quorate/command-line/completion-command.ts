/** `quorate completion SHELL`: prints a script that gets its candidates from `quorate __complete`; see completion.ts. */
import type { Command } from "../../shared/command.ts";
import { completionScripts } from "../../shared/completion-scripts.ts";
import { wantsJson } from "../output-format.ts";

const shells = ["bash", "zsh", "fish"];

export const completionCommand: Command = {
  name: "completion",
  synopsis: `<${shells.join("|")}>`,
  summary: "Prints a shell completion script",
  description:
    "The script completes commands, flags, their values and file names. It asks the installed quorate for the " +
    "candidates, so it stays valid after an upgrade. In zsh, run compinit first.",
  example: `quorate completion bash > /etc/bash_completion.d/quorate
quorate completion zsh > /usr/local/share/zsh/site-functions/_quorate
quorate completion fish > ~/.config/fish/completions/quorate.fish`,
  isOffline: true,
  completes: shells,
  checkArguments: (args) =>
    args.length === 1 && shells.includes(args[0]) ? undefined : `specify one shell: ${shells.join(", ")}`,
  run({ args: [shell], flags, terminal }) {
    const script = completionScripts[shell]("quorate");
    terminal.output.write(wantsJson(flags) ? `${JSON.stringify({ shell, script })}\n` : script);
  },
};
