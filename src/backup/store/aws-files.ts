/**
 * Parses ~/.aws/config and ~/.aws/credentials. The syntax is that of Python's configparser, which the AWS CLI uses.
 * Quotes and comments after a value, which the CLI keeps as part of the value, are removed.
 *
 * @see botocore/configloader.py
 */

/** Keys are in lower case. A nested key is written `s3.addressing_style`. */
export type Section = Map<string, string>;

export interface AwsFile {
  readonly profiles: Map<string, Section>;
  /** `sso-session NAME` and `services NAME`. */
  readonly others: Map<string, Section>;
  /** The first line of a section that could not be parsed. Lines outside any section are under `undefined`. */
  readonly badLines: Map<Section | undefined, number>;
}

export function parseAwsFile(text: string, kind: "config" | "credentials"): AwsFile {
  const { sections, badLines } = parseSections(text);
  const file: AwsFile = { profiles: new Map(), others: new Map(), badLines };
  for (const [header, section] of sections) {
    for (const [key, value] of sections.get("DEFAULT") ?? []) if (!section.has(key)) section.set(key, value);
    const [, type, rest = header] = /^(profile|sso-session|services)\s+(.+)$/.exec(header) ?? [];
    const name = unquote(rest);
    if (type !== undefined && type !== "profile") {
      file.others.set(`${type} ${name}`, section);
      continue;
    }
    // The CLI ignores a section that is named as in the other file. Here it counts unless the right one exists.
    const isUsual = header === "default" || (type === "profile") === (kind === "config");
    if (isUsual || !file.profiles.has(name)) file.profiles.set(name, section);
    if (/^default$/i.test(name) && !file.profiles.has("default")) file.profiles.set("default", section);
  }
  return file;
}

function parseSections(text: string): { sections: Map<string, Section>; badLines: AwsFile["badLines"] } {
  const sections = new Map<string, Section>();
  const badLines: AwsFile["badLines"] = new Map();
  let section: Section | undefined;
  let parent: { readonly key: string; readonly indent: number } | undefined;
  for (const [index, raw] of text.split("\n").entries()) {
    const line = raw.trim();
    if (/^([#;]|$)/.test(line)) continue;
    const header = /^\[([^\]]+)\]/.exec(line)?.[1].trim();
    if (header !== undefined) {
      sections.set(header, (section = sections.get(header) ?? new Map()));
      parent = undefined;
      continue;
    }
    const delimiter = line.search(/[=:]/);
    if (delimiter <= 0 || section === undefined) {
      if (!badLines.has(section)) badLines.set(section, index + 1);
      continue;
    }
    const key = line.slice(0, delimiter).trim().toLowerCase();
    const value = valueOf(key, line.slice(delimiter + 1));
    const indent = raw.search(/\S/);
    if (parent !== undefined && indent <= parent.indent) parent = undefined;
    if (value !== "") section.set(parent === undefined ? key : `${parent.key}.${key}`, value);
    else parent ??= { key, indent };
  }
  return { sections, badLines };
}

function valueOf(key: string, text: string): string {
  if (key === "credential_process") return text.trim();
  // A secret may begin with # or ;.
  const quoted = /^\s*("[^"]*"|'[^']*')\s*(?:[#;].*)?$/.exec(text)?.[1];
  return unquote(quoted ?? text.trim().replace(/\s[#;].*/, ""));
}

/** Removes enclosing spaces and quotes, including those that a word processor substitutes. */
export function unquote(text: string): string {
  const trimmed = text.trim();
  return /^("[^"]*"|'[^']*'|“.*”|‘.*’)$/s.test(trimmed) ? trimmed.slice(1, -1).trim() : trimmed;
}
