/**
 * Detects characters that word processors substitute for typed ones and that are hard to see in a terminal: typographic
 * quotes, special spaces and zero-width marks. Error messages name them.
 */

const characterNames: Readonly<Record<string, string>> = {
  "\u00a0": "a no-break space",
  "\u202f": "a narrow no-break space",
  "\u3000": "an ideographic space",
  "\u00ad": "a soft hyphen",
  "\u200b": "a zero-width space",
  "\u2060": "a word joiner",
  "\ufeff": "a byte-order mark",
  "\u2013": "a dash",
  "\u2014": "a long dash",
  "\u2212": "a minus sign",
  "\u2026": "an ellipsis",
  "\uff1a": "a full-width colon",
  "\uff0c": "a full-width comma",
  "\uff1d": "a full-width equals sign",
};

const openingQuotes = "\u2018\u201a\u201b\u201c\u201e\u201f\u00ab\u2039\u2032\u2033\u2019\u201d\u00bb";
const closingQuotes = "\u2019\u2018\u201d\u201c\u00bb\u203a\u00ab\u2032\u2033";
const quotes = new RegExp(`[${openingQuotes}${closingQuotes}]`, "u");
const wrapped = new RegExp(`^[${openingQuotes}].*[${closingQuotes}]$`, "su");
const specialSpaces = /[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]/u;
const edgeSpace = /^[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]|[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]$/u;
/** Excludes the zero-width joiners, which some scripts and emoji need. */
const invisible = /[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/u;
const punctuation = /[\u2013\u2014\u2212\u2026\uff1a\uff0c\uff1d]/u;

/** For example, `a zero-width space (U+200B)`. */
function nameOf(character: string): string {
  const code = `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`;
  const name = characterNames[character] ?? (quotes.test(character) ? "a typographic quote" : undefined);
  if (name !== undefined) return `${name} (${code})`;
  return specialSpaces.test(character) ? `a typographic space (${code})` : `an invisible character (${code})`;
}

/** Whether this is a typographic opening quote. Closing quotes are excluded because they also serve as apostrophes. */
export function isOpeningQuote(character: string): boolean {
  return /[\u2018\u201a\u201c-\u201e\u00ab]/u.test(character);
}

/**
 * Explains why a value is almost certainly a mistake: it contains an invisible character, starts or ends with a special
 * space, or is enclosed in typographic quotes. Undefined for any other text, in any script.
 */
export function oddCharacterProblem(text: string): string | undefined {
  const hidden = invisible.exec(text)?.[0] ?? edgeSpace.exec(text)?.[0];
  if (hidden !== undefined) return `it contains ${nameOf(hidden)}, which is not visible: type it again`;
  if (text.length > 1 && wrapped.test(text)) {
    return `it is enclosed in typographic quotes (${text[0]} and ${text.at(-1)}), which would be part of the value: use " or '`;
  }
  return undefined;
}

/** A suffix for a parse error that names the likely cause in parentheses; empty if there is none. */
export function oddCharacterHint(text: string): string {
  const found = [invisible, specialSpaces, quotes, punctuation]
    .map((each) => each.exec(text)?.[0])
    .find((each) => each !== undefined);
  return found === undefined ? "" : ` (it contains ${nameOf(found)}: type it again)`;
}
