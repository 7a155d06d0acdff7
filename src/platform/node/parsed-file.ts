/** The parsed contents of a small system file, reread when it changes. */
import { readFileSync, statSync } from "node:fs";

export class ParsedFile<T> {
  readonly #path: string;
  readonly #parse: (text: string) => T;
  #version: string | undefined;
  #value: T;

  /** @param parse - given the empty text when there is no such file. */
  constructor(path: string, parse: (text: string) => T) {
    this.#path = path;
    this.#parse = parse;
    this.#value = parse("");
  }

  /** Never throws: an unreadable file counts as empty. Takes microseconds when nothing has changed, and no thread. */
  get value(): T {
    const version = versionOf(this.#path);
    if (version !== this.#version) {
      this.#value = this.#parse(version === undefined ? "" : textOf(this.#path));
      this.#version = version;
    }
    return this.#value;
  }
}

function versionOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  // A pipe or a device would never end.
  return found?.isFile() === true ? `${found.ino} ${found.size} ${found.mtimeNs}` : undefined;
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
