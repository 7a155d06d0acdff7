/**
 * `--config-file`: YAML with etcd's keys, matched case-insensitively. When there is one, every other flag and variable
 * is ignored and a key that is absent takes its default. Any file that upstream accepts means the same here; some
 * unambiguous values that it rejects are accepted too (config-value.ts). Source: server/embed/config.go,
 * `configFromFile`.
 */
import { oddCharacterProblem } from "../../base/odd-characters.ts";
import { decodeSetting } from "./config-value.ts";
import { flagNames, flags, type Flag, type FlagName } from "./flags.ts";
import { resembledFlag } from "./ignored-settings.ts";
import { YamlSyntaxError } from "./yaml-syntax-error.ts";
import { parseYaml, type YamlFile, type YamlNode } from "./yaml-tree.ts";

export interface ConfigFile {
  /** The values that the file sets, by flag name. */
  readonly given: Map<FlagName, unknown>;
  /** Warnings about keys that have no effect or a surprising meaning. Each names the file, line and key. */
  readonly warnings: readonly string[];
  /** The warnings that `doctor` shows. Other unknown keys are usual in a file that was written for an older etcd. */
  readonly mistakes: readonly string[];
}

/** Upstream etcd accepts two spellings of this setting. */
const secondSpelling = "experimental-snapshot-catch-up-entries";

/** Dotted path in the file → flag. */
const settings = new Map<string, FlagName>([[secondSpelling, "experimental-snapshot-catchup-entries"]]);
/** Paths of sections. */
const sections = new Set<string>();
for (const name of flagNames) {
  const { file = name }: Flag<unknown> = flags[name];
  if (file === null) continue;
  settings.set(file, name);
  for (let dot = file.indexOf("."); dot >= 0; dot = file.indexOf(".", dot + 1)) sections.add(file.slice(0, dot));
}

/**
 * Reads a configuration file.
 *
 * @param source - the file's contents, decoded; or one parsed document.
 * @param path - for messages.
 * @throws {FileUrlError} for a URL list.
 * @throws {Error} that names file, line and key for anything else.
 */
export function parseConfigFile(source: string | YamlFile, path: string): ConfigFile {
  const given = new Map<FlagName, unknown>();
  const warnings: string[] = [];
  const mistakes: string[] = [];
  let anchorLines: ReadonlySet<number> = new Set();
  try {
    const { root, secondDocumentLine, ...tree } = typeof source === "string" ? parseYaml(source) : source;
    ({ anchorLines } = tree);
    if (root.kind === "scalar" && root.value === null) {
      warnings.push(`${path} sets nothing: every setting has its default`);
    }
    readSection(root, "");
    for (const { name, line } of tree.duplicateKeys) {
      if (/^quorate-/i.test(name))
        addMistake(`${path}, line ${line}: ${name} is repeated, and only its last value is used: write it once`);
    }
    if (secondDocumentLine !== undefined) {
      addMistake(`${path}, line ${secondDocumentLine}: a second document begins here: only the first one is used`);
    }
  } catch (error) {
    if (!(error instanceof YamlSyntaxError)) throw error;
    const reason = `yaml: line ${error.line}: ${error.message}`;
    throw new Error(`${path}: error converting YAML to JSON: ${reason}`, { cause: error });
  }
  return { given, warnings, mistakes };

  function addMistake(warning: string): void {
    warnings.push(warning);
    mistakes.push(warning);
  }

  function readSection(node: YamlNode, prefix: string): void {
    if (node.kind === "scalar" && node.value === null) return;
    const position = `${path}, line ${node.line}`;
    if (node.kind !== "section") throw new Error(`${position}: ${notASection(node, prefix)}`);
    // Upstream etcd processes the keys in byte order, so if two differ only in case, the lowercase key wins.
    const keys = [...node.entries.keys()].sort();
    for (const key of keys) {
      const value = node.entries.get(key);
      if (value !== undefined) readEntry(key, value, prefix);
    }
  }

  function readEntry(key: string, value: YamlNode, prefix: string): void {
    const position = `${path}, line ${value.line}`;
    const problem = oddCharacterProblem(key);
    if (problem !== undefined)
      throw new Error(`${position}: the key ${JSON.stringify(key)} cannot be read: ${problem}`);
    const dotted = prefix + key.toLowerCase();
    if (sections.has(dotted)) {
      readSection(value, `${dotted}.`);
      return;
    }
    const name = key.includes(".") ? undefined : settings.get(dotted);
    if (name === undefined) {
      // An unknown key that defines an anchor is intentional.
      if (anchorLines.has(value.line)) return;
      const meant = resembledFlag(key) ?? resembledFlag(`quorate-${key}`);
      const advice = meant === undefined || meant === key ? adviceFor(key.toLowerCase(), prefix) : `: write ${meant}`;
      const warning = `${position}: ${prefix}${key} has no effect${advice}`;
      if (meant !== undefined || /quorate/i.test(key)) addMistake(warning);
      else warnings.push(warning);
      return;
    }
    const { setting, warning } = decodeSetting(name, value, { position, key: dotted });
    if (setting !== undefined) given.set(name, setting);
    if (warning !== undefined) addMistake(`${position}: ${dotted}: ${warning}`);
  }
}

function notASection(node: YamlNode, prefix: string): string {
  if (prefix !== "") return `${prefix.slice(0, -1)} is a section: put each of its keys on an indented line below it`;
  const hasColon = node.kind === "scalar" && node.written.includes(":");
  return hasColon
    ? 'there is no key in this file: a colon needs a space after it, as in "name: m1"'
    : 'the file has no keys: each line is "key: value"';
}

/**
 * Suggests the nested key for a flag name that belongs in a section. Without this warning, TLS could silently stay off.
 */
function adviceFor(key: string, prefix: string): string {
  const path = (flags as Partial<Record<string, Flag<unknown>>>)[key]?.file;
  if (path === null) return ": it is a flag, and cannot be set in a file";
  if (path !== undefined)
    return `: write it below ${path.slice(0, path.lastIndexOf("."))}, as ${path.slice(path.lastIndexOf(".") + 1)}`;
  return prefix !== "" && settings.has(key)
    ? ": it belongs at the top level of the file, not indented"
    : ": no setting has this name";
}
