/** Reads the simple commands of a POSIX shell script: quoting, comments, assignments and `$NAME`. Nothing is executed. */
import { type Launch, parseAssignment, unresolved } from "./launch.ts";

type Variables = Record<string, string>;

const reference = String.raw`\$\w+|\$\{[^}]*\}|\$\([^)]*\)|\x60[^\x60]*\x60`;
const wordPart = String.raw`'[^']*'|"(?:[^"\\]|\\.)*"|\\.|${reference}|[^\s;&|'"\\]`;
/** Variables that refer to each other can grow exponentially. */
const wordLengthMax = 1 << 16;

/** @returns the commands, and last an empty one with the final variables. @throws {Error} for an unterminated quote. */
export function parseShellScript(text: string, inherited: Readonly<Variables> = {}): Launch[] {
  const launches: Launch[] = [];
  let variables = { ...inherited };
  for (const words of splitCommands(text)) {
    const environment = { ...variables };
    const argv: string[] = [];
    for (const word of words) {
      if (argv.length === 0 && ["export", "exec", "env"].includes(word)) continue;
      const assignment = argv.length === 0 ? parseAssignment(word) : undefined;
      if (assignment !== undefined) environment[assignment[0]] = expand(assignment[1], environment);
      else if (/^\$(\w+|\{\w+\})$/.test(word)) argv.push(...(expand(word, variables).match(/\S+/g) ?? []));
      else argv.push(expand(word, variables));
    }
    if (argv.length === 0) variables = environment;
    else launches.push({ argv, environment });
  }
  return [...launches, { argv: [], environment: variables }];
}

function splitCommands(text: string): string[][] {
  const commands: string[][] = [[]];
  const token = new RegExp(String.raw`\\\n|#[^\n]*|([\n;&|])|((?:${wordPart})+)|(['"])`, "gs");
  for (const { 1: separator, 2: word, 3: quote, index } of text.matchAll(token)) {
    if (quote !== undefined) throw new Error(`line ${text.slice(0, index).split("\n").length}: unterminated quote`);
    if (separator !== undefined) commands.push([]);
    if (word !== undefined) commands[commands.length - 1].push(word);
  }
  return commands;
}

function expand(word: string, variables: Readonly<Variables>): string {
  const substitute = (part: string): string => {
    if (part.length === 1) return part;
    if (part.startsWith("\\")) return part === "\\\n" ? "" : part.slice(1);
    const match = /^\$(?:(\w+)|\{(\w+)\})$/.exec(part);
    return (match === null ? undefined : variables[match[1] ?? match[2]]) ?? unresolved(part);
  };
  const expanded = word.replace(new RegExp(wordPart, "gs"), (part) => {
    if (part.startsWith("'")) return part.slice(1, -1);
    if (!part.startsWith('"')) return substitute(part);
    return part.slice(1, -1).replace(new RegExp(String.raw`\\["\\$\x60\n]|${reference}`, "g"), substitute);
  });
  if (expanded.length > wordLengthMax) throw new Error(`a word expands to more than ${wordLengthMax} characters`);
  return expanded;
}
