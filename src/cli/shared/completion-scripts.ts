/**
 * The completion script of each shell, for any of the programs. A script runs `PROGRAM __complete WORD... PARTIAL`, which prints
 * one candidate per line, with a tab before its description. A line that begins with a colon names what else to complete:
 * `:file` or cobra's `:0` for any path, and `:directory`.
 */
export const completionScripts: Readonly<Record<string, (name: string) => string>> = {
  bash: (name) => `# bash completion for ${name.padEnd(36)}-*- shell-script -*-
__start_${name}() {
  local typed=\${COMP_LINE:0:COMP_POINT} line program words is_path=
  COMPREPLY=()
  # Not COMP_WORDS: bash splits --flag=host:port there. Without -r, an escaped space stays in its word.
  IFS=$' \\t' read -a words <<< "$typed"
  [[ $typed == *[[:space:]] && $typed != *'\\ ' ]] && words+=("")
  # An alias cannot be executed.
  program=$(type -P "\${words[0]/#~\\//$HOME/}") || program=${name}
  while IFS= read -r line; do
    case $line in
      :file | :0) is_path=1 ;;
      :directory) compopt -o dirnames 2>/dev/null ;;
      :*) ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("$program" __complete "\${words[@]:1}" 2>/dev/null)
  [[ $is_path ]] || compopt +o default 2>/dev/null
  return 0
}
complete -o default -F __start_${name} ${name}
`,
  zsh: (name) => `#compdef ${name}
_${name}() {
  local -a lines candidates
  local line program=\${(Q)words[1]/#\\~\\//$HOME/}
  lines=(\${(f)"$("$program" __complete "\${(@Q)words[2,CURRENT-1]}" "\${(Q)PREFIX}" 2>/dev/null)"})
  compset -P '--[^=]#='
  case $lines[1] in
    :file | :0) _files ;;
    :directory) _files -/ ;;
    *)
      for line in \${lines:#:*}; do candidates+=("\${line/$'\\t'/:}"); done
      _describe ${name} candidates
      ;;
  esac
}
if [[ $funcstack[1] == _${name} ]]; then _${name}; else compdef _${name} ${name}; fi
`,
  fish: (name) => `# fish completion for ${name}
function __${name}_complete
  set -l words (commandline -opc)
  set -l partial (commandline -ct)
  set -l flag (string match -r -- '^--[^=]*=' "$partial")
  set -l value (string replace -r -- '^--[^=]*=' '' "$partial")
  set -l program (string replace -r -- '^~/' "$HOME/" $words[1])
  set -e words[1]
  set -l lines ($program __complete $words "$partial" 2>/dev/null)
  switch "$lines[1]"
    case :file :0
      set lines (__fish_complete_path "$value")
    case :directory
      set lines (__fish_complete_directories "$value")
    case '*'
      set lines (string match -v -- ':*' $lines)
  end
  for line in $lines
    printf '%s\\n' "$flag$line"
  end
end
complete -c ${name} -e
complete -c ${name} -f -a '(__${name}_complete)'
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
