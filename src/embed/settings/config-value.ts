/**
 * Converts a configuration file value to its setting's type. Upstream accepts one JSON type per setting. quorate also
 * accepts other unambiguous spellings: a number as a string, `"yes"` in quotes, `5s` for a duration, and a list instead
 * of a comma-separated string. Ambiguous values are rejected.
 */
import { messageOf } from "../../base/errors.ts";
import { formatDuration, parseDuration } from "../../base/duration.ts";
import { oddCharacterProblem, oddCharacterHint } from "../../base/odd-characters.ts";
import { parseFeatureGates } from "./feature-gates.ts";
import { flags, type FlagName } from "./flags.ts";
import { parseUrls } from "./values.ts";
import { parseGoInteger, resolveScalar } from "./yaml-scalar.ts";
import type { YamlNode, YamlScalar, YamlSection } from "./yaml-tree.ts";

/** An invalid URL list in a file. etcd prints only the message to stderr and exits with 1. */
export class FileUrlError extends Error {
  override readonly name = "FileUrlError";
}

export interface Decoded {
  /** Undefined if the key is present but means "not set". */
  readonly setting: unknown;
  readonly warning?: string;
}

export interface ValueLocation {
  /** File and line. */
  readonly position: string;
  readonly key: string;
}

const urlLists: Partial<Record<FlagName, string>> = {
  "listen-peer-urls": "listen-peer-urls",
  "listen-client-urls": "listen-client-urls",
  "listen-client-http-urls": "listen-client-http-urls",
  "initial-advertise-peer-urls": "initial-advertise-peer-urls",
  // etcd's message names the wrong key here; scripts may match it.
  "advertise-client-urls": "advertise-peer-urls",
  "listen-metrics-urls": "listen-metrics-urls",
};

/** Settings that are a single comma-separated string in a file. */
const commaSeparated = new Set<FlagName>([
  ...(Object.keys(urlLists) as FlagName[]),
  "cors",
  "host-whitelist",
  "initial-cluster",
  "feature-gates",
]);

/** Numeric settings that are durations, with their unit in milliseconds. They also accept forms such as `100ms`. */
const timeUnits: Partial<Record<FlagName, number>> = {
  "heartbeat-interval": 1,
  "election-timeout": 1,
  "auth-token-ttl": 1000,
};

/**
 * Settings that determine a member's identity. As in upstream etcd, they keep the trailing newline of a block scalar
 * (`|`).
 */
const verbatimSettings = new Set<FlagName>(["initial-cluster-token", "data-dir", "wal-dir"]);

/**
 * @throws {FileUrlError} for a URL list.
 * @throws {Error} with the location, the key and the problem.
 */
export function decodeSetting(name: FlagName, node: YamlNode, { position, key }: ValueLocation): Decoded {
  const { fileType } = flags[name].kind;
  if (node.kind === "scalar" && node.value === null) {
    // On the command line, the name alone means true.
    const isSwitch = name.startsWith("quorate-") && flags[name].default === false && node.written === "";
    return { setting: undefined, ...(isSwitch && { warning: "without a value it stays off: write true or false" }) };
  }
  try {
    if (fileType === "string" || commaSeparated.has(name))
      return { setting: decodeText(name, textOf(name, node), position) };
    if (fileType === "[]string") return { setting: listOf(name, node) };
    if (node.kind !== "scalar") throw new Error(`expected a single value, not ${describe(node)}`);
    if (fileType === "bool") return { setting: booleanOf(node) };
    if (fileType === "time.Duration") return durationOf(name, node);
    return numberOf(name, node);
  } catch (cause) {
    if (cause instanceof FileUrlError) throw cause;
    const reason = messageOf(cause);
    throw new Error(`${position}: ${key}: ${reason}`, { cause });
  }
}

function describe(node: YamlNode): string {
  if (node.kind === "scalar") return JSON.stringify(node.written);
  return node.kind === "list" ? "a list" : "a section";
}

function textOf(name: FlagName, node: YamlNode): string {
  if (node.kind === "scalar") return scalarText(name, node);
  if (node.kind === "list" && commaSeparated.has(name)) return node.items.map((item) => itemText(item)).join(",");
  if (node.kind === "section") {
    if (name === "log-rotation-config-json") return JSON.stringify(Object.fromEntries(plainEntries(node)));
    // A mapping of names to values: `{InitialCorruptCheck: true}`, `{m1: http://...}`.
    if (name === "feature-gates" || name === "initial-cluster") {
      return plainEntries(node)
        .map(([key, value]) => `${key}=${String(value)}`)
        .join(",");
    }
  }
  throw new Error(`expected a string, not ${describe(node)}`);
}

function scalarText(name: FlagName, { value, written }: YamlScalar): string {
  if (typeof value === "string") {
    const text = verbatimSettings.has(name) ? value : value.replace(/\n+$/, "");
    const problem = oddCharacterProblem(text);
    if (problem !== undefined) throw new Error(problem);
    return text;
  }
  // Tools that rewrite YAML turn `off` into `false`.
  if (name === "quorate-memory-limit" && value === false) return "off";
  // A YAML keyword or number is used as written: a member may be named 007, and a cluster 1e3.
  if (name !== "auto-compaction-retention" || typeof value !== "bigint") return written;
  if (/^[+-]?0\d/.test(written)) {
    throw new Error(
      `${written} is ambiguous because YAML reads it as octal: write ${value} or ${Number(written.replaceAll("_", ""))}`,
    );
  }
  return String(value);
}

function itemText(item: YamlNode): string {
  if (item.kind !== "scalar") throw new Error(`expected a list of strings; one of its items is ${describe(item)}`);
  const text =
    typeof item.value === "string" ? item.value.replace(/\n+$/, "") : item.value === null ? "" : item.written;
  const problem = oddCharacterProblem(text);
  if (problem !== undefined) throw new Error(problem);
  return text;
}

function plainEntries({ entries }: YamlSection): [string, string | number | boolean | null][] {
  return [...entries].map(([key, node]) => {
    if (node.kind !== "scalar") throw new Error(`${key} needs one value, not ${describe(node)}`);
    return [key, typeof node.value === "bigint" ? Number(node.value) : node.value];
  });
}

function decodeText(name: FlagName, text: string, position: string): unknown {
  if (text === "" && (name in urlLists || name === "initial-cluster-state")) return undefined;
  const listName = urlLists[name];
  if (listName !== undefined) {
    try {
      return parseUrls(text.split(","));
    } catch (cause) {
      const reason = messageOf(cause);
      const message = `unexpected error setting up ${listName}: ${reason}${oddCharacterHint(text)} (${position})`;
      throw new FileUrlError(message, { cause });
    }
  }
  if (name === "initial-cluster-state" && text !== "new" && text !== "existing") {
    throw new Error(`unexpected clusterState ${JSON.stringify(text)}: expected new or existing`);
  }
  if (name === "v2-deprecation") return text; // upstream etcd accepts any value here and ignores it
  if (name === "feature-gates") parseFeatureGates(text);
  return flags[name].kind.parse(text);
}

function listOf(name: FlagName, node: YamlNode): readonly string[] {
  if (node.kind === "list") return node.items.map((item) => itemText(item));
  if (node.kind === "section") throw new Error("expected a list, not a section");
  return flags[name].kind.parse(scalarText(name, node)) as readonly string[];
}

function booleanOf({ value, written }: YamlScalar): boolean {
  if (typeof value === "boolean") return value;
  // Also accept a quoted boolean, and the forms that flags accept.
  const word = resolveScalar(written.trim().toLowerCase());
  if (typeof word === "boolean") return word;
  if (/^[01tf]$/i.test(written)) return /^[1t]$/i.test(written);
  throw new Error(`${JSON.stringify(written)} is neither true nor false${oddCharacterHint(written)}`);
}

/** As in upstream etcd, a number without a unit means nanoseconds, unless that would discard the history. */
function unitlessDuration(name: FlagName, written: string, number: number): Decoded {
  const setting = number / 1e6;
  if (number <= 0 || setting >= 1000) return { setting };
  const advice = `write ${number}s for seconds`;
  if (name === "quorate-space-history") {
    const safeMs = Math.max(number * 1000, flags[name].default);
    return { setting: safeMs, warning: `${written} has no unit, so ${formatDuration(safeMs)} is used: ${advice}` };
  }
  if (Number.isInteger(setting)) return { setting };
  const warning = `${written} means ${number} nanoseconds: ${advice}`;
  // It is below the minimum, whose error would not explain why.
  if (name.startsWith("quorate-backup-") && setting < 1) throw new Error(warning);
  return { setting, warning };
}

function durationOf(name: FlagName, { value, written }: YamlScalar): Decoded {
  const nanoseconds = wholeNumber(value);
  if (nanoseconds !== undefined) {
    if (BigInt.asIntN(64, nanoseconds) !== nanoseconds) throw new Error(`${written} is out of range`);
    return unitlessDuration(name, written, Number(nanoseconds));
  }
  const text = written.trim();
  try {
    if (typeof value === "string") return { setting: parseDuration(text) };
  } catch {
    // Reported below.
  }
  const hint = /^\d+$/.test(text)
    ? `: write ${text}s for seconds, or without quotes for nanoseconds`
    : ": write it as 5s, 100ms or 1h30m";
  throw new Error(`${JSON.stringify(written)} is not a duration${oddCharacterHint(written) || hint}`);
}

function numberOf(name: FlagName, { value, written }: YamlScalar): Decoded {
  const text = written.trim();
  const number = wholeNumber(value) ?? parseGoInteger(text.replace(/(?<=\w)_+(?=\w)/g, "")) ?? inUnit(name, text);
  if (number === undefined) throw new Error(`${JSON.stringify(written)} is not an integer${oddCharacterHint(written)}`);
  let setting: unknown;
  try {
    setting = flags[name].kind.parse(String(number));
  } catch (cause) {
    throw new Error(`${written} is out of range`, { cause });
  }
  const isOctal = /^[+-]?0[0-7]/.test(text) && number > 7n;
  return isOctal
    ? { setting, warning: `${written} begins with a zero, which makes it octal: it means ${number}` }
    : { setting };
}

/** `1e3` and `5.0` also count as integers. */
function wholeNumber(value: unknown): bigint | undefined {
  if (typeof value === "bigint") return value;
  return typeof value === "number" && Number.isInteger(value) && Math.abs(value) < 1e20 ? BigInt(value) : undefined;
}

function inUnit(name: FlagName, text: string): bigint | undefined {
  const unit = timeUnits[name];
  if (unit === undefined) return undefined;
  try {
    return wholeNumber(parseDuration(text) / unit);
  } catch {
    return undefined;
  }
}
