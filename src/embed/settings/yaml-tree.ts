/**
 * Parses YAML into a tree of sections, lists and scalars with line numbers. As in upstream etcd, the last
 * duplicate key wins, and a `<<` merge overrides the keys before it.
 */
import {
  Composer,
  CST,
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  type Scalar,
  visit,
  type YAMLParseError,
} from "yaml";
import { parseWithinLimits } from "./yaml-limits.ts";
import { resolveScalar, type ScalarValue } from "./yaml-scalar.ts";
import {
  continuedLineAt,
  isHarmless,
  rejectControlCharacters,
  syntaxErrorOf,
  YamlSyntaxError,
} from "./yaml-syntax-error.ts";

export interface YamlScalar {
  readonly kind: "scalar";
  readonly value: ScalarValue;
  /** The source text, without quotes. */
  readonly written: string;
  readonly line: number;
}
export interface YamlList {
  readonly kind: "list";
  readonly items: readonly YamlNode[];
  readonly line: number;
}
export interface YamlSection {
  readonly kind: "section";
  readonly entries: ReadonlyMap<string, YamlNode>;
  readonly line: number;
}
export type YamlNode = YamlScalar | YamlList | YamlSection;

export interface YamlFile {
  readonly root: YamlNode;
  /** The lines on which an anchor is defined. */
  readonly anchorLines: ReadonlySet<number>;
  /** Line of a second document, which has no effect. */
  readonly secondDocumentLine: number | undefined;
  /** The keys that their section already has. */
  readonly duplicateKeys: readonly { readonly name: string; readonly line: number }[];
}

/** Reads only the first document, as etcd does. @throws {YamlSyntaxError} */
export function parseYaml(file: string): YamlFile {
  const { lines, documents, next } = composeWithContinuations(file, 1);
  const hasSecond = next !== undefined && next.contents !== null && next.range !== undefined;
  return {
    ...treeOf(documents[0], lines),
    secondDocumentLine: hasSecond ? lines.linePos(next.range[0]).line : undefined,
  };
}

/** Reads every document, including empty ones. @throws {YamlSyntaxError} */
export function parseYamlDocuments(file: string): YamlFile[] {
  const { lines, documents } = composeWithContinuations(file, Infinity);
  return documents.map((document) => treeOf(document, lines));
}

function treeOf(document: Document.Parsed, lines: LineCounter): YamlFile {
  const builder = new TreeBuilder(document, lines);
  const root = builder.build(document.contents);
  return {
    root,
    anchorLines: builder.anchorLines,
    secondDocumentLine: undefined,
    duplicateKeys: builder.duplicateKeys,
  };
}

interface Composed {
  readonly lines: LineCounter;
  /** At least one. */
  readonly documents: readonly Document.Parsed[];
  /** The document after them, whose errors are ignored. */
  readonly next: Document.Parsed | undefined;
  readonly failure: YAMLParseError | undefined;
}

function compose(text: string, documentsMax: number): Composed {
  const lines = new LineCounter();
  const tokens = withoutBareStars(parseWithinLimits(text, lines));
  // Keep every scalar as a string; yaml-scalar.ts resolves its type.
  const composer = new Composer({ version: "1.1", schema: "failsafe", uniqueKeys: false, merge: false });
  const documents: Document.Parsed[] = [];
  let next: Document.Parsed | undefined;
  for (const document of composer.compose(tokens, true, text.length)) {
    if (documents.length === documentsMax) {
      next = document;
      break;
    }
    if (!text.endsWith("\n")) trimFinalBlock(document, text.length);
    documents.push(document);
  }
  const failure = documents.flatMap(({ errors }) => errors).find((error) => !isHarmless(error, text));
  return { lines, documents, next, failure };
}

/** Removes the newline that the library appends to a block scalar at the end of a file without a final newline. */
function trimFinalBlock(document: Document.Parsed, end: number): void {
  visit(document, {
    Scalar(_, node) {
      const isLast = node.type?.startsWith("BLOCK") === true && (node.range?.[1] ?? 0) >= end;
      if (isLast) node.source = sourceOf(node).replace(/\n$/, "");
    },
  });
}

/** Deeper than any key. Leading spaces on the continuation line of a quote or bracket are insignificant. */
const indentation = " ".repeat(64);
const continuedLinesMax = 100;

/**
 * Go's parser lets a quote or bracket continue on an unindented line, and a long `initial-cluster` is often wrapped
 * that way. The library requires indentation, so this indents such lines and parses again.
 */
function composeWithContinuations(file: string, documentsMax: number): Composed {
  const text = file.replace(/[\u0085\u2028\u2029]/g, "\n"); // line breaks in YAML 1.1
  rejectControlCharacters(text);
  const original = compose(text, documentsMax);
  let [indented, composed] = [text, original];
  for (let count = 0; composed.failure !== undefined; count++) {
    const start = continuedLineAt(composed.failure, indented);
    if (start === undefined || count === continuedLinesMax || indented.startsWith(indentation, start)) {
      throw syntaxErrorOf(original.failure ?? composed.failure, text, original.lines);
    }
    indented = indented.slice(0, start) + indentation + indented.slice(start);
    composed = compose(indented, documentsMax);
  }
  return composed;
}

/** Treats the `*` in `cors: *` as a string. In YAML it would be an alias without a name. */
function* withoutBareStars(tokens: Iterable<CST.Token>): Iterable<CST.Token> {
  for (const token of tokens) {
    if (token.type === "document") {
      CST.visit(token, ({ value }) => {
        if (value?.type === "alias" && value.source === "*") Object.assign(value, { type: "scalar" });
      });
    }
    yield token;
  }
}

class TreeBuilder {
  readonly #document: Document.Parsed;
  readonly #lines: LineCounter;
  readonly anchorLines = new Set<number>();
  readonly duplicateKeys: YamlFile["duplicateKeys"][number][] = [];
  /** Undefined while a node is being built. Each node is built once, so aliases cannot expand exponentially. */
  readonly #built = new Map<unknown, YamlNode | undefined>();

  constructor(document: Document.Parsed, lines: LineCounter) {
    this.#document = document;
    this.#lines = lines;
  }

  build(node: unknown, fallbackLine = 1): YamlNode {
    const line = this.#lineOf(node) ?? fallbackLine;
    if (isAlias(node)) {
      const target = node.resolve(this.#document);
      if (target === undefined) throw new YamlSyntaxError(line, `unknown anchor '${node.source}' referenced`);
      return this.build(target);
    }
    if (this.#built.has(node)) {
      const known = this.#built.get(node);
      if (known === undefined) throw new YamlSyntaxError(line, "an anchor's value contains itself");
      return known;
    }
    this.#built.set(node, undefined);
    const built = this.#create(node, line);
    this.#built.set(node, built);
    return built;
  }

  #create(node: unknown, line: number): YamlNode {
    if (isScalar(node)) return { kind: "scalar", value: valueOf(node, line), written: sourceOf(node), line };
    if (isSeq(node)) return { kind: "list", items: node.items.map((item) => this.build(item, line)), line };
    if (!isMap(node)) return { kind: "scalar", value: null, written: "", line };
    const entries = new Map<string, YamlNode>();
    const written = new Set<string>();
    for (const { key, value } of node.items) {
      const keyLine = this.#lineOf(key) ?? line;
      const built = this.build(value, keyLine);
      if (isNode(value) && !isAlias(value) && value.anchor !== undefined) this.anchorLines.add(keyLine);
      if (isScalar(key) && key.type === "PLAIN" && sourceOf(key) === "<<") {
        for (const [name, each] of mergedEntries(built)) entries.set(name, each);
        continue;
      }
      const name = this.build(key, keyLine);
      if (name.kind !== "scalar") throw new YamlSyntaxError(keyLine, "a list or a section cannot be a key");
      const text = typeof name.value === "string" ? name.value : name.written;
      if (written.has(text)) this.duplicateKeys.push({ name: text, line: keyLine });
      written.add(text);
      entries.set(text, atLine(built, keyLine));
    }
    return { kind: "section", entries, line };
  }

  #lineOf(node: unknown): number | undefined {
    const range = (node as { range?: readonly number[] | null } | null)?.range;
    return range === undefined || range === null ? undefined : this.#lines.linePos(range[0]).line;
  }
}

/** Error messages use the key's line, even if the value is defined elsewhere. */
function atLine(node: YamlNode, line: number): YamlNode {
  return node.line === line ? node : { ...node, line };
}

/** In a list of merged sections, the first wins. */
function mergedEntries(node: YamlNode): Iterable<[string, YamlNode]> {
  if (node.kind === "section") return node.entries;
  if (node.kind !== "list") throw new YamlSyntaxError(node.line, "<< needs a section, or a list of sections");
  return [...node.items].reverse().flatMap((item) => {
    if (item.kind !== "section") throw new YamlSyntaxError(item.line, "<< needs a section, or a list of sections");
    return [...item.entries];
  });
}

function sourceOf(node: Scalar): string {
  return node.source ?? "";
}

const standardTag = "tag:yaml.org,2002:";

function valueOf(node: Scalar, line: number): ScalarValue {
  const source = sourceOf(node);
  if (node.tag === undefined) return node.type === "PLAIN" ? resolveScalar(source) : source;
  const type = node.tag.startsWith(standardTag) ? node.tag.slice(standardTag.length) : "str";
  if (type === "binary") return Buffer.from(source, "base64").toString("utf8");
  if (!["int", "float", "bool", "null"].includes(type)) return source;
  const value = resolveScalar(source);
  const found =
    value === null
      ? "null"
      : { bigint: "int", number: "float", boolean: "bool", string: "str" }[typeof value as "string"];
  if (found === type || (type === "float" && found === "int")) return value;
  throw new YamlSyntaxError(line, `cannot decode !!${found} \`${source}\` as a !!${type}`);
}
