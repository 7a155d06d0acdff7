/** Reads systemd's environment files and service units. See systemd.exec(5), systemd.service(5) and systemd.syntax(7). */
import { basename, dirname, join, resolve } from "node:path";
import { containerVariable, type Files, type Launch, parseAssignment, unresolved, type Variables } from "./launch.ts";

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

/** An `env_file` of Compose, or an `--env-file`. Compose interpolates its values, and a bare name takes the caller's value. */
export function parseContainerEnvironment(file: string): Variables {
  const text = file.replace(/^[ \t]*export[ \t]+/gm, "").replace(/^([ \t]*\w+):[ \t]/gm, "$1=");
  const variables: Variables = {};
  for (const [, name] of text.matchAll(/^[ \t]*(\w+)[ \t]*$/gm)) Object.assign(variables, containerVariable(name));
  for (const [name, value] of Object.entries(parseEnvironmentFile(text))) variables[name] = withoutReferences(value);
  return variables;
}

/** Marks what a shell or Compose would expand. */
export function withoutReferences(value: string): string {
  return value.replace(/\$\w+|\$\{[^}]*\}|\$\([^)]*\)|`[^`]*`/g, unresolved);
}

/** In ascending priority. */
const unitDirectories = ["lib", "usr/lib", "usr/local/lib", "run", "etc"].map((top) => `${top}/systemd/system`);

/**
 * The text of a unit followed by its drop-ins, from the directory next to it and from systemd's other directories under
 * the same root. For a drop-in, it starts with the unit and includes the other drop-ins.
 */
export function withDropIns(text: string, given: string, files: Files): string {
  const path = resolve(given);
  const isDropIn = dirname(path).endsWith(".service.d") && path.endsWith(".conf");
  const unit = isDropIn ? dirname(path).slice(0, -2) : path;
  const name = basename(unit);
  const root = /^(.*?\/)((usr\/(local\/)?)?lib|run|etc)\/systemd\/system$/.exec(dirname(unit))?.[1];
  const directories = root === undefined ? [dirname(unit)] : unitDirectories.map((each) => join(root, each));
  const dropIns = new Map<string, string>();
  for (const directory of directories.map((each) => join(each, `${name}.d`)))
    for (const file of files.list(directory)) if (file.endsWith(".conf")) dropIns.set(file, join(directory, file));
  const home = isDropIn ? directories.findLast((each) => files.list(each).includes(name)) : undefined;
  const paths = [
    ...(home === undefined ? [] : [join(home, name)]),
    ...[...dropIns.keys()].sort().map((file) => dropIns.get(file)!),
  ];
  return [...(isDropIn ? [] : [text]), ...paths.map((each) => files.read(each, false))].join("\n\n[Service]\n");
}

/** `argv` is empty for a drop-in without `ExecStart=`. Environment files override `Environment=`, in any order. */
export function parseServiceUnit(text: string, path: string, files: Files): Launch {
  const settings = serviceSettings(text, specifiersOf(path));
  const assignments = (settings.get("Environment") ?? []).flatMap(splitWords).map(parseAssignment);
  const environment: Variables = {};
  for (const name of (settings.get("PassEnvironment") ?? []).flatMap(splitWords))
    Object.assign(environment, containerVariable(name));
  Object.assign(environment, Object.fromEntries(assignments.filter((assignment) => assignment !== undefined)));
  const texts = (settings.get("EnvironmentFile") ?? []).map((setting) => {
    const path = setting.replace(/^-/, "");
    if (/[*?[]/.test(path)) throw new Error(`EnvironmentFile=${path} has a wildcard; use a copy that names each file`);
    return files.read(path, setting.startsWith("-"));
  });
  for (const text of texts) Object.assign(environment, parseEnvironmentFile(text ?? ""));
  for (const word of (settings.get("UnsetEnvironment") ?? []).flatMap(splitWords))
    environment[word.split("=")[0]] = word.includes("=") ? unresolved("UnsetEnvironment") : "";
  // Distributions leave a variable such as DAEMON_ARGS undefined. Without the files, it may be defined elsewhere.
  const hasAllFiles = texts.length > 0 && !texts.includes(undefined);
  const command = (settings.get("ExecStart")?.at(-1) ?? "").replace(/^[-@:+!]+/, "");
  const argv = splitWords(command).flatMap((word) => {
    if (/^\$\w+$/.test(word)) return splitWords(environment[word.slice(1)] ?? (hasAllFiles ? "" : unresolved(word)));
    return word.replace(/\$\$|\$\{(\w+)\}/g, (whole, name?: string) =>
      name === undefined ? "$" : (environment[name] ?? unresolved(whole)),
    );
  });
  return { argv, environment };
}

/** The specifiers that the name of a unit, or of its drop-in directory, determines. See systemd.unit(5). */
function specifiersOf(path: string): Variables {
  const [, name, prefix, instance] = /\/(([^/@]+)(?:@([^/]*))?)\.service(?:\.d\/[^/]+)?$/.exec(resolve(path)) ?? [];
  if (name === undefined) return {};
  // A template has no instance yet.
  return instance === ""
    ? { "%p": prefix }
    : { "%p": prefix, "%N": name, "%n": `${name}.service`, "%i": instance ?? "" };
}

/** The values of each key in `[Service]`. An empty value resets the list. */
function serviceSettings(text: string, specifiers: Variables): Map<string, string[]> {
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
    const value = match[2].replace(/%[%a-z]/gi, (specifier) =>
      specifier === "%%" ? "%" : (specifiers[specifier] ?? unresolved(specifier)),
    );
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
