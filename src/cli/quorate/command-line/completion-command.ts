/** `quorate completion SHELL`: prints a script that gets its candidates from `quorate __complete`; see completion.ts. */
import type { Command } from "../../shared/command.ts";
import { wantsJson } from "../output-format.ts";

const scripts: Readonly<Record<string, string>> = {
  bash: `# bash completion for quorate
_quorate() {
  local typed=\${COMP_LINE:0:COMP_POINT} line program words is_path=
  COMPREPLY=()
  # Not COMP_WORDS: bash splits --flag=host:port there. Without -r, an escaped space stays in its word.
  IFS=$' \\t' read -a words <<< "$typed"
  [[ $typed == *[[:space:]] && $typed != *'\\ ' ]] && words+=("")
  # An alias cannot be executed.
  program=$(type -P "\${words[0]/#~\\//$HOME/}") || program=quorate
  while IFS= read -r line; do
    case $line in
      :file) is_path=1 ;;
      :directory) compopt -o dirnames 2>/dev/null ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("$program" __complete "\${words[@]:1}" 2>/dev/null)
  [[ $is_path ]] || compopt +o default 2>/dev/null
  return 0
}
complete -o default -F _quorate quorate
`,
  zsh: `#compdef quorate
_quorate() {
  local -a lines candidates
  local line program=\${(Q)words[1]/#\\~\\//$HOME/}
  lines=(\${(f)"$("$program" __complete "\${(@Q)words[2,CURRENT-1]}" "\${(Q)PREFIX}" 2>/dev/null)"})
  compset -P '--[^=]#='
  case $lines[1] in
    :file) _files ;;
    :directory) _files -/ ;;
    *)
      for line in $lines; do candidates+=("\${line/$'\\t'/:}"); done
      _describe quorate candidates
      ;;
  esac
}
if [[ $funcstack[1] == _quorate ]]; then _quorate; else compdef _quorate quorate; fi
`,
  fish: `# fish completion for quorate
function __quorate_complete
  set -l words (commandline -opc)
  set -l partial (commandline -ct)
  set -l flag (string match -r -- '^--[^=]*=' "$partial")
  set -l value (string replace -r -- '^--[^=]*=' '' "$partial")
  set -l program (string replace -r -- '^~/' "$HOME/" $words[1])
  set -e words[1]
  set -l lines ($program __complete $words "$partial" 2>/dev/null)
  switch "$lines[1]"
    case :file
      set lines (__fish_complete_path "$value")
    case :directory
      set lines (__fish_complete_directories "$value")
  end
  for line in $lines
    printf '%s\\n' "$flag$line"
  end
end
complete -c quorate -e
complete -c quorate -f -a '(__quorate_complete)'
`,
};

const shells = Object.keys(scripts);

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
    const script = scripts[shell];
    terminal.output.write(wantsJson(flags) ? `${JSON.stringify({ shell, script })}\n` : script);
  },
};
