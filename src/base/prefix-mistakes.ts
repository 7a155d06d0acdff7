/** Recognizes key prefixes that were probably not meant literally. Any bytes are a valid prefix, so these are warnings. */
import { printableText } from "./printable-text.ts";

export interface Mistake {
  /** Completes a sentence whose subject is the text, and gives the right spelling. */
  readonly problem: string;
  /** What was probably meant; empty if that is unknown. */
  readonly meant: readonly string[];
}

/** `$NAME`, `${NAME}`, `$(NAME)`, `{{ name }}`, `<name>` and `%NAME%`. */
export const placeholderPattern: RegExp = /\$[{(]|(?:^|\/)\$[A-Z_]|\{\{|<[\w-]+>|%[A-Z_]{3,}%/;
const wildcardPattern = /\.[*+]|[*?]|\[.+\]|\{.*\}|\(.*\|.*\)|(?:\.\.\.|\u2026|[$%])$/;

export function mistake(cause: string, texts: readonly string[], otherwise = "write the text itself"): Mistake {
  const meant = texts.filter((text) => text !== "");
  const spelling = meant.map((text) => `"${printableText(text)}"`).join(" and ");
  const advice = meant.length === 0 ? otherwise : `write ${spelling}${meant.length > 1 ? " separately" : ""}`;
  return { problem: `${cause}: ${advice}`, meant };
}

export function prefixMistake(text: string): Mistake | undefined {
  const bare = text.trim().replace(/^(["'`])(.*)\1$|(?<=\/)[,;]$/s, "$2");
  if (bare !== text) return mistake("includes the spaces or punctuation around it", [bare]);
  if (placeholderPattern.test(text)) return mistake("has a variable, which is not expanded", []);
  if (text.startsWith("^") || wildcardPattern.test(text)) {
    const [start] = text.replace(/^\^/, "").split(wildcardPattern);
    return mistake("is matched literally, not as a wildcard or pattern", [start], "write the start of the keys");
  }
  const items = text.split(/[\s,;|]+(?=\/)|(?<=\/)[,;|]\s*/);
  if (items.length > 1) return mistake("is one prefix, not a list", items);
  if (text.includes("\\")) return mistake("has a backslash, which is neither an escape nor a separator", []);
  if (text.includes("\ufffd")) return mistake("has a replacement character", [], "save the file as UTF-8");
  const typed = text
    .normalize()
    .replaceAll("\u00a0", " ")
    .replaceAll(/[\u2010-\u2013\u2212]/g, "-");
  if (typed !== text) return mistake("has a combining accent, or a typographic space or dash", [typed]);
  const single = text.replace(/(?<!:)\/{2,}/g, "/");
  return single === text ? undefined : mistake("has a double slash", [single]);
}

/** One sentence about a quota, for the server log and the tools. */
export function quotaPrefixWarning(prefix: Uint8Array, isPerChild: boolean): string | undefined {
  const text = new TextDecoder().decode(prefix);
  const shown = printableText(text);
  const problem = prefixMistake(text)?.problem;
  if (problem !== undefined) {
    const hint = !isPerChild && text.includes("*") ? ", with each-child: true if each child needs its own quota" : "";
    return `the prefix "${shown}" ${problem}${hint}`;
  }
  // A prefix such as /tenant- has the children /tenant-a/ and /tenant-b/.
  if (!isPerChild || !/[\p{L}\p{N}]$/u.test(text)) return undefined;
  return `with each-child, the prefix "${shown}" gives all keys below ${shown}/ one shared quota: write "${shown}/"`;
}
