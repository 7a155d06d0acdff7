/**
 * Characters that programs for writing letters put in place of what was typed, and that nobody sees in a terminal:
 * typographic quotes, blanks that are no blanks, marks without width. Messages name them.
 */

const named: Readonly<Record<string, string>> = {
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
const blanks = /[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]/u;
const edgeBlank = /^[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]|[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]$/u;
/** Without the joiners that scripts and emoji are written with. */
const invisible = /[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/u;
const others = /[\u2013\u2014\u2212\u2026\uff1a\uff0c\uff1d]/u;

/** `a zero-width space (U+200B)`. */
function nameOf(character: string): string {
  const code = `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`;
  const name = named[character] ?? (quotes.test(character) ? "a typographic quote" : undefined);
  if (name !== undefined) return `${name} (${code})`;
  return blanks.test(character) ? `a typographic space (${code})` : `an invisible character (${code})`;
}

/** What editors make of a quote at the start of a word; the closing ones are apostrophes too. */
export function isOpeningQuote(character: string): boolean {
  return /[\u2018\u201a\u201c-\u201e\u00ab]/u.test(character);
}

/**
 * Why a text cannot be meant as it is: it holds something invisible, begins or ends with a blank that is none, or stands
 * in typographic quotes, which would belong to it. Undefined for every other text, in whatever script.
 */
export function faultOfText(text: string): string | undefined {
  const hidden = invisible.exec(text)?.[0] ?? edgeBlank.exec(text)?.[0];
  if (hidden !== undefined) return `it contains ${nameOf(hidden)}, which is not visible: type it again`;
  if (text.length > 1 && wrapped.test(text)) {
    return `it is enclosed in typographic quotes (${text[0]} and ${text.at(-1)}), which would be part of the value: use " or '`;
  }
  return undefined;
}

/** For the end of a message about a text that cannot be read: the likely cause, in brackets, or nothing. */
export function oddCharacterHint(text: string): string {
  const found = [invisible, blanks, quotes, others]
    .map((each) => each.exec(text)?.[0])
    .find((each) => each !== undefined);
  return found === undefined ? "" : ` (it contains ${nameOf(found)}: type it again)`;
}
