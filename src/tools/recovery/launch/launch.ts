/**
 * How a file starts a program. What the file does not determine is marked in the text, and is an error only where it could
 * change a flag that is read.
 */

export type Variables = Record<string, string>;

export interface Launch {
  readonly argv: readonly string[];
  readonly environment: Readonly<Variables>;
}

/** The files that a launch file refers to. */
export interface Files {
  /** Undefined for an optional file that does not exist. @throws {Error} that names the file. */
  read(path: string, isOptional: boolean): string | undefined;
  /** The names in a directory; empty if it does not exist. */
  list(directory: string): readonly string[];
}

/**
 * Stands for a reference, such as `$HOST`, whose value the file does not determine. No real argument contains NUL, and
 * the hexadecimal text survives word splitting and further expansion.
 */
export function unresolved(reference: string): string {
  return `\0${Buffer.from(displayed(reference)).toString("hex")}\0`;
}

export function findUnresolved(text: string): string | undefined {
  const hex = text.split("\0").at(1);
  return hex === undefined ? undefined : Buffer.from(hex, "hex").toString();
}

/** The text with its references as they were written. */
export function displayed(text: string): string {
  return text
    .split("\0")
    .map((part, at) => (at % 2 === 0 ? part : Buffer.from(part, "hex").toString()))
    .join("");
}

/** @throws {Error} if `text` has an unresolved reference. */
export function resolved(text: string, what: string): string {
  const reference = findUnresolved(text);
  if (reference === undefined) return text;
  throw new Error(
    `${what} depends on ${reference}, whose value is not in the file; use a copy that spells the value out`,
  );
}

/** The key of an environment that may have any other variables. It is inherited like a variable. */
export const otherVariables = "*";

/** @param source - sets variables that cannot be determined. */
export function unknownVariables(source: string): Variables {
  return { [otherVariables]: unresolved(source) };
}

/** Splits `NAME=value`. */
export function parseAssignment(word: string): [name: string, value: string] | undefined {
  const match = /^([A-Za-z_]\w*)=(.*)$/s.exec(word);
  return match === null ? undefined : [match[1], match[2]];
}

/** A variable for a container: `NAME=value`, or a name alone, whose value comes from the caller's environment. */
export function containerVariable(word: string, caller: Readonly<Variables> = {}): Variables {
  const [name, value] = /^([^=]*)(?:=(.*))?$/s.exec(word)?.slice(1) ?? [];
  if (findUnresolved(name) !== undefined) return unknownVariables(name);
  return { [name]: value ?? caller[name] ?? unresolved(`$${name}`) };
}
