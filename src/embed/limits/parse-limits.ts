/**
 * The format of `--quorate-limits-file`. It is strict, so that a truncated or misspelled file is an error wherever possible:
 * a size needs its unit, and only `quotas: []` means no quotas.
 */
import { createHash } from "node:crypto";
import { oddCharacterProblem } from "../../base/odd-characters.ts";
import { printableKey } from "../../base/printable-key.ts";
import type { Limits, QuotaRule } from "../../server/contract/prefix-quotas.ts";
import { resolveScalar } from "../settings/yaml-scalar.ts";
import { YamlSyntaxError } from "../settings/yaml-syntax-error.ts";
import { parseYaml, type YamlNode, type YamlScalar, type YamlSection } from "../settings/yaml-tree.ts";

/** The file is parsed on the event loop. */
const charactersMax = 128 << 10;
const quotasMax = 1_000;
const prefixBytesMax = 1_024;
const historyPerByte = 2;
const quotaKeys = ["prefix", "bytes", "keys", "history", "each-child", "mode", "name"];

/** @throws {Error} that names the file and the line. */
export function parseLimits(path: string, text: string): Limits {
  if (text.length > charactersMax) throw new Error(`${path}: the file is larger than ${charactersMax >> 10} KiB`);
  try {
    const quotas = quotasOf(text);
    const digest = createHash("sha256").update(quotas.map(canonical).sort().join("\n"));
    return { quotas, fingerprint: digest.digest("hex").slice(0, 12) };
  } catch (cause) {
    if (!(cause instanceof YamlSyntaxError)) throw cause;
    throw new Error(`${path}: line ${cause.line}: ${cause.message}`, { cause });
  }
}

function quotasOf(text: string): QuotaRule[] {
  const { root, secondDocumentLine, duplicateKeys } = parseYaml(text);
  const duplicateKey = duplicateKeys.at(0);
  if (secondDocumentLine !== undefined) fail({ line: secondDocumentLine }, "the file must have only one document");
  if (duplicateKey !== undefined) fail(duplicateKey, `duplicate key ${shown(duplicateKey.name)}`);
  const list = root.kind === "section" ? withKeys(root, ["quotas"]).get("quotas") : undefined;
  if (list?.kind !== "list") fail(list ?? root, 'expected a list named "quotas"; write "quotas: []" for none');
  if (list.items.length > quotasMax) fail(list, `more than ${quotasMax} quotas: use each-child`);
  const [names, scopes] = [new Set<string>(), new Set<string>()];
  return list.items.map((item, index) => {
    const rule = ruleOf(item, index + 1);
    if (names.has(rule.name)) fail(item, `another quota has the name ${rule.name}`);
    if (scopes.has(scopeOf(rule)))
      fail(item, `another quota has the prefix ${printableKey(rule.prefix)} and this mode`);
    names.add(rule.name);
    scopes.add(scopeOf(rule));
    return rule;
  });
}

function ruleOf(node: YamlNode, position: number): QuotaRule {
  if (node.kind !== "section") fail(node, "expected a quota such as { prefix: /a/, bytes: 200MiB }");
  const entries = withKeys(node, quotaKeys);
  const field = <T>(key: string, form: string, parse: (text: string) => T | undefined): T | undefined => {
    const entry = entries.get(key);
    if (entry === undefined) return undefined;
    const value = entry.kind === "scalar" && entry.value !== null ? parse(entry.written) : undefined;
    return (
      value ?? fail(entry, `${key} must be ${form}${entry.kind === "scalar" ? `, not ${shown(entry.written)}` : ""}`)
    );
  };
  const sizeForm = "a size above zero with a unit, such as 200MiB or 1.5GB";
  const prefix = field("prefix", `text of 1 to ${prefixBytesMax} bytes`, parsePrefix);
  const bytes = field("bytes", sizeForm, parseSize);
  const keys = field("keys", "a whole number above zero", parseCount);
  const history = field("history", `"unlimited" or ${sizeForm}`, (text) =>
    text === "unlimited" ? Infinity : parseSize(text),
  );
  const isPerChild = field("each-child", "true or false", parseBoolean) ?? false;
  const isEnforced =
    field("mode", "enforce or report", (text) => choice(text.toLowerCase(), "enforce", "report")) ?? true;
  const name = field("name", "up to 63 letters, digits and . _ -", (text) => /^[\w.-]{1,63}$/.exec(text)?.[0]);
  if (prefix === undefined) fail(node, "the quota has no prefix");
  checkSpelling(entries.get("prefix") as YamlScalar);
  const liveBytes = bytes ?? Infinity;
  const limits = { liveBytes, keys: keys ?? Infinity, historyBytes: history ?? historyPerByte * liveBytes };
  if (Math.min(...Object.values(limits)) === Infinity) fail(node, "the quota has no limit: set bytes, keys or history");
  return { name: name ?? `${position}`, prefix, isPerChild, isEnforced, limits };
}

function withKeys({ entries }: YamlSection, known: readonly string[]): YamlSection["entries"] {
  for (const [key, node] of entries) {
    if (!known.includes(key)) fail(node, `unknown key ${shown(key)}; expected ${known.join(", ")}`);
  }
  return entries;
}

/** A quota with a mistyped prefix would silently limit nothing. */
function checkSpelling(prefix: YamlScalar): void {
  const { value, written } = prefix;
  if (typeof value === "string" && value !== written) fail(prefix, "the prefix must be text, without a tag");
  if (written.endsWith("\n")) fail(prefix, "the prefix ends with a line break: write it in quotes, on one line");
  const problem = oddCharacterProblem(written);
  if (problem !== undefined) fail(prefix, `the prefix is invalid: ${problem}`);
}

function parsePrefix(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text);
  return bytes.length > 0 && bytes.length <= prefixBytesMax ? bytes : undefined;
}

/** Also accepts Kubernetes' `200Mi`, but not `200M`, which may be a truncated `200MiB`. */
function parseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?) ?(?:B|([kKMGT])(B|iB?))$/.exec(text);
  if (match === null) return undefined;
  const [, digits, unit = "B", suffix = "B"] = match;
  return positive(Math.round(Number(digits) * (suffix === "B" ? 1000 : 1024) ** "BKMGT".indexOf(unit.toUpperCase())));
}

/** Rejects `010`, which is 8 in YAML 1.1 and 10 in YAML 1.2. */
function parseCount(text: string): number | undefined {
  const value = /^\+?0[\d_]/.test(text) ? undefined : resolveScalar(text);
  return typeof value === "bigint" || typeof value === "number" ? positive(Number(value)) : undefined;
}

function parseBoolean(text: string): boolean | undefined {
  const value = resolveScalar(text);
  return typeof value === "boolean" ? value : undefined;
}

function positive(value: number): number | undefined {
  return value > 0 && Number.isSafeInteger(value) ? value : undefined;
}

function choice(text: string, yes: string, no: string): boolean | undefined {
  return text === yes || text === no ? text === yes : undefined;
}

function scopeOf({ prefix, isPerChild, isEnforced }: QuotaRule): string {
  return `${Buffer.from(prefix).toString("hex")} ${isPerChild} ${isEnforced}`;
}

/** Members of different releases compare its hash, so it must not change. */
function canonical(rule: QuotaRule): string {
  const { liveBytes, keys, historyBytes } = rule.limits;
  return `${scopeOf(rule)} ${liveBytes} ${keys} ${historyBytes}`;
}

function shown(text: string): string {
  const printable = printableKey(Buffer.from(text));
  return printable.startsWith('"') ? printable : `"${printable}"`;
}

function fail({ line }: { readonly line: number }, reason: string): never {
  throw new YamlSyntaxError(line, reason);
}
