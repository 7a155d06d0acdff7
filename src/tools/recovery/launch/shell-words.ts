/** Splits a shell script into words and operators, and expands words. Comments, redirections and here-documents are dropped. */
import { unresolved, type Variables } from "./launch.ts";

export type Token = { readonly kind: "word" | "operator"; readonly text: string };

/** Separates the elements of an array, and the fields of an expanded word. */
export const fieldSeparator = "\u001f";

const substitution = String.raw`\$\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)`;
const reference = String.raw`\$\w+|\$[@*#?!$-]|\$\{(?:[^{}]|\{[^{}]*\})*\}|${substitution}|\x60[^\x60]*\x60`;
const doubleQuoted = String.raw`"(?:[^"\\$]|\\.|${substitution}|\$(?!\())*"`;
const wordPart = String.raw`'[^']*'|${doubleQuoted}|\\.|${reference}|[^\s;&|()<>'"\\]`;
/** One word, so that a shift is not taken for a here-document. */
const arithmetic = String.raw`\(\((?:[^()]|\([^()]*\))*\)\)`;
const tokenPattern = String.raw`\\\n|#[^\n]*|(\d*<<<|\d*<<-?|&>>?|\d*[<>][>&|]?)|(;;&?|;&|&&|\|\||(?!${arithmetic})[\n;&|()])|((?:${wordPart})+|${arithmetic})|(['"])`;
/** Variables that refer to each other can grow exponentially. */
const wordLengthMax = 1 << 16;

/** @throws {Error} for an unterminated quote. */
export function tokenize(text: string): Token[] {
  const tokens: Token[] = [];
  const pattern = new RegExp(tokenPattern, "gs");
  const delimiters: string[] = [];
  let pending: string | undefined;
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    const { 1: redirection, 2: operator, 3: word, 4: quote, index } = match;
    if (quote !== undefined) throw new Error(`line ${text.slice(0, index).split("\n").length}: unterminated quote`);
    if (operator !== undefined) tokens.push({ kind: "operator", text: operator });
    if (word !== undefined && pending === undefined) tokens.push({ kind: "word", text: word });
    if (word !== undefined && /^\d*<<-?$/.test(pending ?? "")) delimiters.push(word.replace(/["'\\]/g, ""));
    if ((redirection ?? operator ?? word) !== undefined) pending = redirection;
    if (operator === "\n")
      for (const delimiter of delimiters.splice(0)) pattern.lastIndex = afterLine(text, pattern.lastIndex, delimiter);
  }
  return tokens;
}

function afterLine(text: string, start: number, wanted: string): number {
  for (let at = start; at < text.length;) {
    const end = text.indexOf("\n", at) + 1 || text.length;
    if (text.slice(at, end).trim() === wanted) return end;
    at = end;
  }
  return text.length;
}

/** The value of an assignment, which is not split. */
export function expandValue(word: string, variables: Readonly<Variables>): string {
  return expand(word, variables, (value) => value).replaceAll(fieldSeparator, " ");
}

/** The arguments that a word becomes. */
export function expandFields(word: string, variables: Readonly<Variables>): string[] {
  const expanded = expand(word, variables, (value) => value.replace(/\s+/g, fieldSeparator));
  if (expanded === "" && /["']/.test(word) && !word.includes("[@]")) return [""];
  return expanded.split(fieldSeparator).filter((field) => field !== "");
}

function expand(word: string, variables: Readonly<Variables>, unquoted: (value: string) => string): string {
  let length = 0;
  const substitute = (part: string): string => {
    if (part.startsWith("\\")) return part === "\\\n" ? "" : part.slice(1);
    const value = valueOf(part, variables) ?? unresolved(part);
    length += value.length;
    if (length > wordLengthMax) throw new Error(`a word expands to more than ${wordLengthMax} characters`);
    return value;
  };
  const tilde = /^~[\w.-]*(?=\/|$)/.exec(word)?.[0] ?? "";
  const home = tilde && ((tilde === "~" ? valueOf("$HOME", variables) : undefined) ?? unresolved(tilde));
  return (
    home +
    word.slice(tilde.length).replace(new RegExp(wordPart, "gs"), (part) => {
      if (part.length === 1) return part;
      if (part.startsWith("'")) return part.slice(1, -1);
      if (part.startsWith("\\")) return substitute(part);
      if (!part.startsWith('"')) return unquoted(substitute(part));
      return part.slice(1, -1).replace(new RegExp(String.raw`\\["\\$\x60\n]|${reference}`, "g"), substitute);
    })
  );
}

function valueOf(reference: string, variables: Readonly<Variables>): string | undefined {
  const [, bare, braced, subscript] = /^\$(?:(\w+)|\{(\w+)(?:\[([@*])\])?\})$/.exec(reference) ?? [];
  const name = bare ?? braced;
  if (name === undefined || !Object.hasOwn(variables, name)) return undefined;
  if (subscript === undefined) return variables[name].split(fieldSeparator)[0];
  return subscript === "@" ? variables[name] : variables[name].replaceAll(fieldSeparator, " ");
}
