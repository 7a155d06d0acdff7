/**
 * `completion SHELL` prints a script for the shell; the script asks the program itself, by its hidden command
 * `__complete`, what may stand next.
 */
import { findCommand, flagsOf, shownCommands, type Command, type Invocation, type Program } from "./command.ts";
import type { FlagSpec } from "./flags.ts";

const shells = ["bash", "zsh", "fish", "powershell"];

export function createCompletionCommand(name: string): Command {
  return {
    name: "completion",
    synopsis: "[bash|zsh|fish|powershell]",
    summary: "Generate completion script",
    description: description(name),
    bareUsageLine: true,
    checkArguments(args, path) {
      if (args.length !== 1) return `accepts 1 arg(s), received ${args.length}`;
      return shells.includes(args[0]) ? undefined : `invalid argument ${JSON.stringify(args[0])} for "${path}"`;
    },
    run({ args, terminal }) {
      terminal.output.write(scripts[args[0]](name));
    },
  };
}

/** What a shell offers in place of no candidates: names of files, or nothing. The numbers are cobra's. */
const offers = { files: 0, nothing: 4 } as const;

interface Completion {
  /** A word, and what it means. */
  readonly candidates: readonly (readonly [string, string?])[];
  readonly otherwise: keyof typeof offers;
}

/**
 * The hidden command: `__complete WORD... PARTIAL` prints a candidate a line, with a description behind a tab, and then a colon with
 * one of {@link offers}. Scripts that Go's program has made understand it too.
 *
 * @param describes - false for `__completeNoDesc`, which prints the words alone.
 */
export function complete(
  program: Program,
  { args, terminal }: Pick<Invocation, "args" | "terminal">,
  describes: boolean,
): void {
  const partial = args.at(-1) ?? "";
  const { candidates, otherwise } = completionOf(program, args.slice(0, -1), partial);
  for (const [word, text] of candidates) {
    terminal.output.write(describes && text !== undefined ? `${word}\t${text}\n` : `${word}\n`);
  }
  terminal.output.write(`:${offers[otherwise]}\n`);
}

function completionOf(program: Program, words: readonly string[], partial: string): Completion {
  const { path } = findCommand(program.root, words);
  const command = path[path.length - 1];
  const flag = flagAwaitingValue(flagsOf(path), words.at(-1) ?? "", partial);
  if (flag !== undefined) {
    const value = partial.startsWith("-") ? partial.slice(partial.indexOf("=") + 1) : partial;
    const choices = (flag.choices ?? []).filter((choice) => choice.startsWith(value));
    return { candidates: choices.map((choice) => [choice]), otherwise: "files" };
  }
  const all = partial.startsWith("-")
    ? flagsOf(path).map(({ name, usage }) => [`--${name}`, usage] as const)
    : shownCommands(command).map(({ name, summary }) => [name, summary] as const);
  const isKnown = partial.startsWith("-") || command.commands !== undefined;
  return { candidates: all.filter(([word]) => word.startsWith(partial)), otherwise: isKnown ? "nothing" : "files" };
}

/** The flag whose value `partial` begins: `--name=va`, or `va` behind `--name` or `-n`. */
function flagAwaitingValue(flags: readonly FlagSpec[], previous: string, partial: string): FlagSpec | undefined {
  if (partial.startsWith("-")) {
    return partial.includes("=") ? flags.find(({ name }) => partial.startsWith(`--${name}=`)) : undefined;
  }
  return flags.find(
    ({ name, shorthand, type }) =>
      type !== "bool" && (previous === `--${name}` || (shorthand !== undefined && previous === `-${shorthand}`)),
  );
}

const scripts: Readonly<Record<string, (name: string) => string>> = {
  bash: (name) => `# bash completion for ${name.padEnd(36)}-*- shell-script -*-
__start_${name}() {
  local line program words
  COMPREPLY=()
  # Not COMP_WORDS: bash takes --flag=host:port apart there.
  read -ra words <<< "\${COMP_LINE:0:COMP_POINT}"
  [[ "\${COMP_LINE:0:COMP_POINT}" == *[[:space:]] ]] && words+=("")
  # An alias is no program.
  program=$(type -P "\${words[0]}") || program=${name}
  while IFS= read -r line; do
    case "$line" in
      :0) ;;
      :*) compopt +o default 2>/dev/null ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("$program" __complete -- "\${words[@]:1}" 2>/dev/null)
}
complete -o default -F __start_${name} ${name}
`,
  zsh: (name) => `#compdef ${name}
compdef _${name} ${name}
_${name}() {
  local -a candidates
  local line
  while IFS= read -r line; do
    [[ $line == :* ]] || candidates+=("\${\${line%%$'\\t'*}//:/\\\\:}:\${line#*$'\\t'}")
  done < <("\${words[1]}" __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)
  (( \${#candidates} )) && _describe '${name}' candidates || _files
}
[ "\${funcstack[1]}" = "_${name}" ] && _${name}
`,
  fish: (name) => `# fish completion for ${name}
function __${name}_complete
  set -l words (commandline -opc) (commandline -ct)
  $words[1] __complete -- $words[2..-1] 2>/dev/null | string match -v -r '^:'
end
complete -c ${name} -a '(__${name}_complete)'
`,
  powershell: (name) => `# powershell completion for ${name}
Register-ArgumentCompleter -Native -CommandName '${name}' -ScriptBlock {
  param($wordToComplete, $commandAst, $cursorPosition)
  $words = @($commandAst.CommandElements | Select-Object -Skip 1 | ForEach-Object { "$_" })
  if ($wordToComplete -eq '') { $words += '' }
  & ${name} __complete -- @words 2>$null | Where-Object { $_ -notlike ':*' } | ForEach-Object {
    $word, $text = $_ -split "\`t", 2
    [System.Management.Automation.CompletionResult]::new($word, $word, 'ParameterValue', $text)
  }
}
`,
};

function description(name: string): string {
  return `To load completions:

Bash:

  $ source <(${name} completion bash)

  # To load completions for each session, execute once:
  # Linux:
  $ ${name} completion bash > /etc/bash_completion.d/${name}
  # macOS:
  $ ${name} completion bash > /usr/local/etc/bash_completion.d/${name}

Zsh:

  # If shell completion is not already enabled in your environment,
  # you will need to enable it.  You can execute the following once:

  $ echo "autoload -U compinit; compinit" >> ~/.zshrc

  # To load completions for each session, execute once:
  $ ${name} completion zsh > "\${fpath[1]}/_${name}"

  # You will need to start a new shell for this setup to take effect.

fish:

  $ ${name} completion fish | source

  # To load completions for each session, execute once:
  $ ${name} completion fish > ~/.config/fish/completions/${name}.fish

PowerShell:

  PS> ${name} completion powershell | Out-String | Invoke-Expression

  # To load completions for every new session, run:
  PS> ${name} completion powershell > ${name}.ps1
  # and source this file from your PowerShell profile.
`;
}
