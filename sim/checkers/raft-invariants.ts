/**
 * Raft's safety properties (Ongaro's thesis, figure 3.2), checked at every step across all nodes:
 *
 * ```text
 *   election safety       at most one leader per term, and one vote per node and term
 *   log matching          entries with the same index and term are equal, and so are the entries before them
 *   leader completeness   a leader has every entry that was committed before its term
 *   state machine safety  all nodes apply the same entry at an index; no index is skipped or applied twice
 *   applied once          no request is committed at two indexes
 *   leader lease          no leader holds a valid leader lease once a later leader is elected (decision 0010)
 *   commit rule           a leader commits only entries of its own term that a quorum of the voters has
 *   one configuration     all nodes have the same voters and learners after the same entry
 * ```
 *
 * Only the newest `retainedIndexes` indexes are kept, but all requests.
 */
import type { Violation } from "../history/history.ts";

const retainedIndexes = 50_000;
/** The default leader lease on the slowest simulated clock. */
const leaderLeaseMs = 300 / 0.98;

/** These fail before a client sees an effect, so a mutation that tests another checker may disable one. */
export type OptionalInvariant = "applied once" | "leader lease" | "live call";

export interface ObservedEntry {
  readonly index: number;
  readonly term: number;
  /** Checksum of the type and data. */
  readonly digest: number;
  /** Identifies the request of a committed entry by its ID and content. */
  readonly request?: string | undefined;
}

/** The part of a node's log that has not been compacted. */
export interface ObservedLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Undefined if the log has no such entry. */
  term(index: number): number | undefined;
}

export interface ObservedCommit {
  readonly term: number;
  readonly index: number;
  readonly entryTerm: number | undefined;
  readonly matches: readonly number[];
}

export class RaftInvariants {
  readonly violations: Violation[] = [];
  readonly #leaders = new Map<number, bigint>();
  readonly #votes = new Map<string, bigint>();
  readonly #entries = new Map<number, Map<number, { digest: number; previousTerm: number | undefined }>>();
  readonly #committed = new Map<number, { term: number; digest: number; by: bigint }>();
  /** The highest index that the leader of each term has committed. */
  readonly #commitIndexes = new Map<number, number>();
  readonly #configurations = new Map<number, { readonly text: string; readonly by: bigint }>();
  readonly #requestIndexes = new Map<string, number>();
  readonly #restartsMs = new Map<bigint, number>();
  readonly #disabled: OptionalInvariant | undefined;
  #newestCommitted = 0;

  constructor(disabled?: OptionalInvariant) {
    this.#disabled = disabled;
  }

  elected(id: bigint, term: number, log: ObservedLog): void {
    const other = this.#leaders.get(term);
    if (other !== undefined && other !== id) {
      this.#report("election safety", `${hex(other)} and ${hex(id)} both lead in term ${term}`);
    }
    this.#leaders.set(term, id);
    for (
      let index = Math.max(log.firstIndex, this.#newestCommitted - retainedIndexes);
      index <= this.#newestCommitted;
      index++
    ) {
      const committed = this.#committed.get(index);
      // An entry of this term or a later term does not constrain this election.
      if (committed === undefined || committed.term >= term) continue;
      const own = log.term(index);
      if (own === committed.term) continue;
      // Delayed votes can elect a leader after the leader of a later term has committed older entries.
      if ((this.#commitTermOf(index) ?? committed.term) > term) continue;
      const has = own === undefined ? "does not have it" : `has an entry of term ${own} there`;
      this.#report(
        "leader completeness",
        `entry ${index} of term ${committed.term} is committed (applied by ${hex(committed.by)}), but ${hex(id)}, leader of term ${term}, ${has}`,
      );
      return;
    }
  }

  /** A node sends a granted vote. */
  voted(from: bigint, term: number, to: bigint): void {
    const name = `${from} ${term}`;
    const other = this.#votes.get(name);
    if (other !== undefined && other !== to) {
      this.#report("election safety", `${hex(from)} votes for ${hex(other)} and for ${hex(to)} in term ${term}`);
    }
    this.#votes.set(name, to);
  }

  /** A node appends entries after an entry of `previousTerm` (undefined if unknown). */
  appended(entries: readonly ObservedEntry[], previousTerm: number | undefined): void {
    let before = previousTerm;
    for (const { index, term, digest } of entries) {
      let atIndex = this.#entries.get(index);
      if (atIndex === undefined) this.#entries.set(index, (atIndex = new Map()));
      const known = atIndex.get(term);
      if (known === undefined) {
        atIndex.set(term, { digest, previousTerm: before });
        this.#entries.delete(index - retainedIndexes);
      } else if (known.digest !== digest) {
        this.#report("log matching", `two entries at index ${index} in term ${term} differ`);
      } else if (before !== undefined && known.previousTerm !== undefined && known.previousTerm !== before) {
        const terms = `${known.previousTerm} and ${before}`;
        this.#report("log matching", `entry ${index} of term ${term} follows entries of terms ${terms}`);
      }
      before = term;
    }
  }

  /**
   * A node receives committed entries to apply.
   *
   * @param after - the last index that this node applied; undefined if it has just started.
   */
  committed(id: bigint, entries: readonly ObservedEntry[], after: number | undefined): void {
    let expected = after === undefined ? entries[0]?.index : after + 1;
    for (const { index, term, digest, request } of entries) {
      if (index !== expected) {
        this.#report("state machine safety", `${hex(id)} applies entry ${index}, but entry ${expected} is next`);
      }
      expected = index + 1;
      const known = this.#committed.get(index);
      if (known === undefined) {
        this.#committed.set(index, { term, digest, by: id });
        if (request !== undefined) this.#checkAppliedOnce(request, index);
        this.#committed.delete(index - retainedIndexes);
        this.#newestCommitted = Math.max(this.#newestCommitted, index);
      } else if (known.term !== term || known.digest !== digest) {
        this.#report(
          "state machine safety",
          `at index ${index} ${hex(known.by)} applied an entry of term ${known.term}, ${hex(id)} one of term ${term}`,
        );
      }
    }
  }

  /**
   * A leader of `term` advances its commit index to an entry of `entryTerm`.
   *
   * @param matches - the match index of each voter.
   */
  commitAdvanced(id: bigint, { term, index, entryTerm, matches }: ObservedCommit): void {
    this.#commitIndexes.set(term, index);
    if (entryTerm !== term) {
      const own = `${hex(id)}, leader of term ${term},`;
      this.#report("commit rule", `${own} commits entry ${index} of term ${entryTerm ?? "unknown"} by counting`);
    }
    const holders = matches.filter((match) => match >= index).length;
    if (holders * 2 > matches.length) return;
    this.#report("commit rule", `${hex(id)} commits entry ${index}, which ${holders} of ${matches.length} voters have`);
  }

  /** A node has applied the ConfChange at `index`; `text` describes its new configuration. */
  configured(id: bigint, index: number, text: string): void {
    const known = this.#configurations.get(index);
    if (known === undefined) this.#configurations.set(index, { text, by: id });
    else if (known.text !== text) {
      const both = `${hex(known.by)} has ${known.text}, ${hex(id)} has ${text}`;
      this.#report("one configuration", `after entry ${index} ${both}`);
    }
  }

  restarted(id: bigint, nowMs: number): void {
    this.#restartsMs.set(id, nowMs);
  }

  /** The leader of `term` finds its leader lease valid. */
  heldLeaderLease(id: bigint, term: number, nowMs: number): void {
    const next = [...this.#leaders].find(([laterTerm]) => laterTerm > term);
    if (next === undefined) return;
    const [nextTerm, leader] = next;
    // The remaining case of decision 0010: a restart makes a voter forget that it has confirmed the leader lease.
    for (const [voter, restartMs] of this.#restartsMs) {
      const hasVoted = voter === leader || this.#votes.get(`${voter} ${nextTerm}`) === leader;
      if (hasVoted && nowMs - restartMs < leaderLeaseMs) return;
    }
    const election = `${hex(leader)} was elected in term ${nextTerm}`;
    this.#report("leader lease", `${hex(id)} holds a leader lease of term ${term}, but ${election}`);
  }

  /** The earliest term whose leader has committed this index. */
  #commitTermOf(index: number): number | undefined {
    const terms = [...this.#commitIndexes].filter(([, highest]) => highest >= index).map(([term]) => term);
    return terms.length === 0 ? undefined : Math.min(...terms);
  }

  #checkAppliedOnce(request: string, index: number): void {
    const first = this.#requestIndexes.get(request) ?? index;
    if (first !== index) this.#report("applied once", `entries ${first} and ${index} hold the same request`);
    this.#requestIndexes.set(request, first);
  }

  #report(invariant: string, message: string): void {
    if (invariant === this.#disabled) return;
    // The first violation ends the run; its consequences would only obscure it.
    if (this.violations.length < 10)
      this.violations.push({ checker: "raft", message: `${invariant}: ${message}`, details: [] });
  }
}

function hex(id: bigint): string {
  return id.toString(16);
}
