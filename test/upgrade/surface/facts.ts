/**
 * A part of the public surface, as a set of facts about subjects. A later release is compatible if it keeps every fact, so
 * whatever may grow is one fact per element. The text form has sorted lines of `subject: fact; fact`.
 */
export class Facts {
  readonly #bySubject = new Map<string, Set<string>>();

  static parse(text: string): Facts {
    const parsed = new Facts();
    for (const line of text.trimEnd().split(/\r?\n/)) {
      const match = /^(.+?): (.+)$/.exec(line);
      if (match === null) throw new SyntaxError(`expected "subject: fact", but got ${JSON.stringify(line)}`);
      parsed.add(match[1], ...match[2].split("; "));
    }
    return parsed;
  }

  add(subject: string, ...facts: readonly string[]): void {
    for (const fact of facts)
      this.#bySubject.set(subject, (this.#bySubject.get(subject) ?? new Set<string>()).add(fact));
  }

  /** Describes each of these facts that `later` lacks, with what `later` has instead. */
  missingFrom(later: Facts): string[] {
    return [...this.#bySubject].flatMap(([subject, before]) => {
      const after = later.#bySubject.get(subject) ?? new Set();
      const lost = [...before].filter((fact) => !after.has(fact)).join("; ");
      const gained = [...after].filter((fact) => !before.has(fact)).join("; ");
      return lost === "" ? [] : [`${subject}: ${lost} -> ${gained || "removed"}`];
    });
  }

  toString(): string {
    const lines = [...this.#bySubject].map(([subject, facts]) => `${subject}: ${[...facts].sort().join("; ")}\n`);
    return lines.sort().join("");
  }
}
