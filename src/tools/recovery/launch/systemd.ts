/** Reads systemd's environment files and service units. See systemd.exec(5), systemd.service(5) and systemd.syntax(7). */
import { type Launch, parseAssignment, unresolved } from "./launch.ts";

/** Returns undefined for an optional file that does not exist. */
export type ReadFile = (path: string, isOptional: boolean) => string | undefined;

const escapes: Readonly<Record<string, string>> = { s: " ", t: "\t", n: "\n", r: "\r" };

/**
 * The last assignment wins, and quotes are special only at the start of a value. Unlike in systemd, an unquoted ` #` starts a
 * comment: a file that has one is written for a shell or for Compose, which share this format.
 */
export function parseEnvironmentFile(text: string): Record<string, string> {
  const variables: Record<string, string> = {};
  const assignment = /^[ \t]*(\w+)[ \t]*=[ \t]*((?:(?:'[^']*'|"(?:[^"\\]|\\.)*")[ \t]*)*)((?:[^\\\n]|\\.)*)/gms;
  for (const [, name, quoted, plain] of text.matchAll(assignment)) {
    if (/^["']/.test(plain)) throw new Error(`unterminated quote in the value of ${name}`);
    const head = quoted.replace(
      /(?:'([^']*)'|"((?:[^"\\]|\\.)*)")[ \t]*/gs,
      (_, single: string | undefined, double: string) => single ?? double.replace(/\\\n|\\(["\\`$])/g, "$1"),
    );
    const tail = plain.startsWith("#") && /\s$/.test(quoted) ? "" : plain.replace(/[ \t]#.*/s, "");
    variables[name] = head + tail.replace(/(?<![\\ \t])[ \t]+$/, "").replace(/\\\n|\\(.)/g, "$1");
  }
  return variables;
}

/** `argv` is empty for a drop-in without `ExecStart=`. Environment files override `Environment=`, in any order. */
export function parseServiceUnit(text: string, readFile: ReadFile): Launch {
  const settings = serviceSettings(text);
  const assignments = (settings.get("Environment") ?? []).flatMap(splitWords).map(parseAssignment);
  const environment = Object.fromEntries(assignments.filter((assignment) => assignment !== undefined));
  for (const path of settings.get("EnvironmentFile") ?? []) {
    Object.assign(environment, parseEnvironmentFile(readFile(path.replace(/^-/, ""), path.startsWith("-")) ?? ""));
  }
  const command = (settings.get("ExecStart")?.at(-1) ?? "").replace(/^[-@:+!]+/, "");
  const argv = splitWords(command).flatMap((word) => {
    if (/^\$\w+$/.test(word)) return splitWords(environment[word.slice(1)] ?? "");
    return word.replace(/\$\$|\$\{(\w+)\}/g, (whole, name?: string) =>
      name === undefined ? "$" : (environment[name] ?? unresolved(whole)),
    );
  });
  return { argv, environment };
}

/** The values of each key in `[Service]`. An empty value resets the list. */
function serviceSettings(text: string): Map<string, string[]> {
  const settings = new Map<string, string[]>();
  // Comments are removed first, so they may interrupt a continued line.
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => !/^[#;]/.test(line));
  let section = "[Service]";
  for (const line of `${lines.join("\n")}\n`
    .replace(/\\[\\\n]/g, (pair) => (pair === "\\\n" ? " " : pair))
    .split("\n")) {
    if (line.startsWith("[")) section = line;
    const match = /^(\w+)\s*=\s*(.*)$/.exec(line);
    if (match === null || section !== "[Service]") continue;
    const value = match[2].replace(/%[%a-z]/gi, (specifier) => (specifier === "%%" ? "%" : unresolved(specifier)));
    settings.set(match[1], value === "" ? [] : [...(settings.get(match[1]) ?? []), value]);
  }
  return settings;
}

/** Splits at whitespace outside quotes, and removes quotes and C-style escapes. */
export function splitWords(text: string): string[] {
  return [...text.matchAll(/(?:(["'])(?:(?!\1)[^\\]|\\.)*\1|\\.|[^\s"'\\])+|(["'])/gs)].map(([word, , stray]) => {
    if (stray !== undefined) throw new Error("unterminated quote");
    return word
      .replace(/\\.|(["'])((?:(?!\1)[^\\]|\\.)*)\1/gs, (whole, _quote, inner?: string) => inner ?? whole)
      .replace(/\\x([\da-fA-F]{2})|\\(.)/gs, (_, hex: string | undefined, character: string) =>
        hex === undefined ? (escapes[character] ?? character) : String.fromCharCode(Number.parseInt(hex, 16)),
      );
  });
}
