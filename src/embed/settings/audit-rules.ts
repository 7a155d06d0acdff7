/** Parses the file of `--quorate-audit-rules`. A mistake could silently exclude requests, so anything doubtful is an error or a warning. */
import { isScalar, LineCounter, type Node, parseDocument, visit } from "yaml";
import { isMethodName } from "../../audit/methods.ts";
import { type AuditClass, auditClasses, type AuditRule, keyPrefix, prefixBytesMax } from "../../audit/rules.ts";
import { oddCharacterHint, oddCharacterProblem } from "../../base/odd-characters.ts";
import { type Mistake, prefixMistake } from "../../base/prefix-mistakes.ts";
import { printableText } from "../../base/printable-text.ts";
import { ineffectiveReason, nameMistake } from "./audit-rule-mistakes.ts";
import { YamlSyntaxError } from "./yaml-syntax-error.ts";
import { parseYaml, type YamlNode } from "./yaml-tree.ts";

/** Each request is compared with the rules in turn. */
const rulesMax = 100;
const listItemsMax = 100;
const ruleKeys = ["record", "users", "certificates", "classes", "methods", "prefixes"];

type Warn = (node: YamlNode, problem: string) => void;

/** @throws {Error} that names the file and the line. */
export function parseAuditRules(text: string, path: string): { rules: AuditRule[]; warnings: string[] } {
  const warnings: string[] = [];
  const warn: Warn = ({ line }, problem) =>
    void warnings.push(`--quorate-audit-rules: ${path}: line ${line}: ${problem}`);
  try {
    const { root, secondDocumentLine } = parseYaml(text);
    if (secondDocumentLine !== undefined) throw new YamlSyntaxError(secondDocumentLine, "only one document is allowed");
    rejectIndirectSyntax(text);
    const nodes = itemsOf("rules", entriesOf(root, ["rules"]).get("rules") ?? root, rulesMax);
    const rules = nodes.map((node) => ruleOf(node, warn));
    const last = nodes.findIndex((node) => node.kind === "section" && node.entries.size === 1);
    if (last >= 0 && last < nodes.length - 1) {
      throw new YamlSyntaxError(
        nodes[last + 1].line,
        "this rule has no effect, because the previous rule matches everything",
      );
    }
    for (const [index, rule] of rules.entries()) {
      const reason = ineffectiveReason(rule, rules.slice(0, index));
      if (reason !== undefined) warn(nodes[index], `this rule has no effect, because ${reason}`);
    }
    return { rules, warnings };
  } catch (cause) {
    if (!(cause instanceof YamlSyntaxError)) throw cause;
    throw new Error(`--quorate-audit-rules: ${path}: line ${cause.line}: ${cause.message}`, { cause });
  }
}

/** The tree does not show what a duplicate key or a merge has overridden, or how a text was spelled. */
function rejectIndirectSyntax(text: string): void {
  const lineCounter = new LineCounter();
  const reject = ({ range }: Node, reason: string): never => {
    throw new YamlSyntaxError(lineCounter.linePos(range?.[0] ?? 0).line, reason);
  };
  visit(parseDocument(text, { version: "1.1", schema: "failsafe", uniqueKeys: false, merge: false, lineCounter }), {
    Alias: (_, node) => reject(node, "aliases and wildcards are not supported"),
    Map(_, { items }) {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        if (key.source === "<<") reject(key, "merges are not supported");
        if (seen.has(key.source)) reject(key, `the key ${show(key.source ?? "")} is given twice`);
        seen.add(key.source);
      }
    },
    Scalar(_, node) {
      if (node.tag !== undefined) reject(node, "tags are not supported");
      if (text.slice(node.range?.[0], node.range?.[1]).includes("\\")) {
        reject(node, "a backslash is ambiguous: write the characters themselves, or a shorter prefix");
      }
    },
  });
}

function ruleOf(node: YamlNode, warn: Warn): AuditRule {
  const entries = entriesOf(node, ruleKeys);
  const record = entries.get("record");
  if (record?.kind !== "scalar" || typeof record.value !== "boolean") {
    throw new YamlSyntaxError((record ?? node).line, "a rule needs record: true or record: false");
  }
  const texts = (key: string, problemOf?: (text: string) => string | undefined): string[] | undefined => {
    const list = entries.get(key);
    return list && itemsOf(key, list, listItemsMax).map((item) => textOf(key, item, problemOf));
  };
  /** A guess may add records, but never removes one. */
  const withMeant = (
    key: string,
    mistakeOf: (text: string) => Mistake | undefined,
    problemOf?: typeof prefixProblem,
  ): string[] | undefined =>
    texts(key, problemOf)?.flatMap((text) => {
      const found = mistakeOf(text);
      if (found === undefined) return [text];
      const added = record.value === true ? found.meant : [];
      const reading = added.length > 0 ? "both spellings are recorded" : "it is used as written";
      warn(entries.get(key) ?? node, `${show(text)} in ${key} ${found.problem}; ${reading}`);
      return [text, ...added];
    });
  const isClass = (name: string): boolean => auditClasses.includes(name as AuditClass);
  const classes = texts("classes", (name) =>
    isClass(name) ? undefined : `the classes are ${auditClasses.join(", ")}`,
  );
  return {
    record: record.value,
    users: withMeant("users", nameMistake),
    certificates: withMeant("certificates", nameMistake),
    classes: classes as AuditClass[] | undefined,
    methods: texts("methods", (name) =>
      isMethodName(name) ? undefined : "it is not a method, such as Put or Compact",
    ),
    prefixes: withMeant("prefixes", prefixMistake, prefixProblem)?.map(keyPrefix),
  };
}

function entriesOf(node: YamlNode, keys: readonly string[]): ReadonlyMap<string, YamlNode> {
  if (node.kind !== "section") throw new YamlSyntaxError(node.line, `expected a mapping with: ${keys.join(", ")}`);
  for (const [key, { line }] of node.entries) {
    if (keys.includes(key)) continue;
    throw new YamlSyntaxError(line, `unknown key ${show(key)}${oddCharacterHint(key)}; expected: ${keys.join(", ")}`);
  }
  return node.entries;
}

function itemsOf(key: string, node: YamlNode, countMax: number): readonly YamlNode[] {
  if (node.kind === "list" && node.items.length > 0 && node.items.length <= countMax) return node.items;
  throw new YamlSyntaxError(node.line, `${key} must be a list of 1 to ${countMax} items`);
}

function textOf(key: string, node: YamlNode, problemOf?: (text: string) => string | undefined): string {
  if (node.kind !== "scalar" || typeof node.value !== "string") {
    throw new YamlSyntaxError(node.line, `an item of ${key} is not text: put it in quotes`);
  }
  const problem = textProblem(node.value) ?? problemOf?.(node.value);
  if (problem !== undefined)
    throw new YamlSyntaxError(node.line, `${show(node.value)} in ${key} is invalid: ${problem}`);
  return node.value;
}

function textProblem(text: string): string | undefined {
  const odd = oddCharacterProblem(text);
  if (odd !== undefined) return odd;
  if (text === "") return "it is empty; omit the condition to match everything";
  if (text !== text.trim()) return "it starts or ends with white space";
  if (/[\p{Cc}\ufffd]/u.test(text)) return "it contains a control or replacement character";
  if (text.includes("*")) return "wildcards are not supported";
  const hint = oddCharacterHint(text);
  return hint === "" ? undefined : `it looks mistyped${hint}`;
}

function prefixProblem(text: string): string | undefined {
  return Buffer.byteLength(text) > prefixBytesMax ? `it is longer than ${prefixBytesMax} bytes` : undefined;
}

function show(text: string): string {
  return `"${printableText(text.slice(0, 100))}"`;
}
