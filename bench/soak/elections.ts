/** Attributes each election of a soak run, as the members logged it, to something that the run did. */

/** Something that the run did and that may cause an election. */
export interface Action {
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly description: string;
}

export interface Election {
  readonly term: number;
  readonly atMs: number;
  /** Undefined after a split vote. */
  readonly winner: string | undefined;
  readonly cause: Action | undefined;
}

/** Several election timeouts, which allows for split votes. */
const causeWindowMs = 10_000;

/**
 * Returns every term in which a member campaigned. An action accounts for terms up to the first that has a winner.
 *
 * @param logs - the text of each member's log, by name.
 * @param actions - in order of time.
 */
export function attributeElections(logs: ReadonlyMap<string, string>, actions: readonly Action[]): Election[] {
  const terms = new Map<number, { atMs: number; winner: string | undefined }>();
  for (const [name, text] of logs) {
    for (const [, time, role, term] of text.matchAll(/"ts":"([^"]+)".* became (candidate|leader) at term (\d+)/g)) {
      const known = terms.get(Number(term));
      const atMs = Math.min(Date.parse(time), known?.atMs ?? Infinity);
      terms.set(Number(term), { atMs, winner: role === "leader" ? name : known?.winner });
    }
  }
  const unused = new Set(actions);
  return [...terms]
    .sort(([one], [other]) => one - other)
    .map(([term, { atMs, winner }]) => {
      const cause = [...unused].findLast((action) => action.atMs <= atMs && atMs - action.atMs < causeWindowMs);
      if (cause !== undefined && winner !== undefined) unused.delete(cause);
      return { term, atMs, winner, cause };
    });
}
