/**
 * etcd's watch guarantees, checked against the events of the linearization:
 *
 * ```text
 *   ordered      revisions never decrease
 *   unique       no event is delivered twice
 *   complete     no event of the range is missing
 *   atomic       all events of a revision arrive in one message (or its fragments)
 *   resumable    a watch that starts at a past revision receives every event from there
 *   bookmarks    a progress notification at R follows every event up to R
 *   headers      no event up to R follows a response with events and the header revision R
 * ```
 */
import { describeMessage, describeRange } from "../history/describe.ts";
import { covers, type Violation, type WatchEvent, type WatchMessage, type WatchRecord } from "../history/history.ts";

export interface WatchContext {
  /** Events of every revision; see `Linearization.effects`. */
  readonly effects: ReadonlyMap<number, readonly WatchEvent[]>;
  readonly finalRevision: number;
  /** The client URLs of upstream members. */
  readonly upstreamEndpoints?: readonly string[] | undefined;
}

/** Upstream ends a replayed response after this many revisions, but gives it the current revision. */
const upstreamRevisionsMax = 1000;

/** @returns at most one violation for each watch. */
export function checkWatches(watches: readonly WatchRecord[], context: WatchContext): Violation[] {
  const violations: Violation[] = [];
  for (const watch of watches) {
    const problem = new WatchCheck(watch, context).problem();
    if (problem !== undefined) violations.push(problem);
  }
  return violations;
}

class WatchCheck {
  readonly #watch: WatchRecord;
  readonly #context: WatchContext;
  /** All earlier revisions have been delivered. Undefined until the start revision is known. */
  #next: number | undefined;
  /** Where a resumed watch would start, if a header has moved `#next` beyond that. */
  #resumesAt: number | undefined;
  /** The last revision of the previous message, if that was a fragment. */
  #openFragment: number | undefined;

  constructor(watch: WatchRecord, context: WatchContext) {
    this.#watch = watch;
    this.#context = context;
    this.#next = watch.startRevision > 0 ? watch.startRevision : undefined;
  }

  problem(): Violation | undefined {
    const { messages } = this.#watch;
    for (const [index, message] of messages.entries()) {
      const problem = this.#check(message);
      if (problem === undefined) continue;
      const { client, startRevision, endpoint = "?" } = this.#watch;
      return {
        checker: "watch",
        message: problem,
        details: [
          `client ${client} at ${endpoint} watches ${describeRange(this.#watch)} from revision ${startRevision}`,
          ...messages.slice(Math.max(0, index - 4), index + 1).map((one) => `  ${describeMessage(one)}`),
        ],
      };
    }
    return undefined;
  }

  #check(message: WatchMessage): string | undefined {
    switch (message.kind) {
      case "created":
        this.#next ??= message.revision + 1;
        return undefined;
      case "events":
        return this.#checkEvents(message);
      case "progress":
        return this.#checkProgress(message.revision);
      case "cancelled": {
        const needed = this.#resumesAt ?? this.#next;
        if (message.compactRevision > 0 && needed !== undefined && message.compactRevision < needed) {
          return `cancelled for a compaction at ${message.compactRevision}, but it needs only the revisions from ${needed}`;
        }
        return undefined;
      }
    }
  }

  #checkEvents({ events, revision, isFragment = false }: WatchMessage & { kind: "events" }): string | undefined {
    if (this.#next === undefined) return "events before the watch was created";
    const runs = runsOfRevision(events);
    for (const [index, run] of runs.entries()) {
      const { modRevision } = run[0];
      if (modRevision > revision) return `an event of revision ${modRevision} in a message of revision ${revision}`;
      const continues = index === 0 && this.#openFragment === modRevision;
      if (!continues && modRevision < this.#next) return this.#tooOld(modRevision);
      const missed = continues ? undefined : this.#missing(this.#next, modRevision);
      if (missed !== undefined) return missed;
      const staysOpen = isFragment && index === runs.length - 1;
      const problem = this.#compare(run, modRevision, continues || staysOpen);
      if (problem !== undefined) return problem;
      this.#next = modRevision + 1;
      this.#openFragment = staysOpen ? modRevision : undefined;
    }
    const isUpstream = this.#context.upstreamEndpoints?.includes(this.#watch.endpoint ?? "") === true;
    const isPartial = isFragment || (isUpstream && runs.length === upstreamRevisionsMax);
    return isPartial ? undefined : this.#checkResumption("header", revision);
  }

  #checkProgress(revision: number): string | undefined {
    if (this.#next === undefined) return "a progress message before the watch was created";
    if (revision > this.#context.finalRevision) return `a bookmark at revision ${revision}, which never existed`;
    return this.#checkResumption("bookmark", revision);
  }

  /** A client may resume after `revision`. */
  #checkResumption(source: "bookmark" | "header", revision: number): string | undefined {
    const next = this.#next!;
    const missed = this.#missing(next, revision + 1);
    if (missed !== undefined) return `${source} at ${revision} is premature: ${missed}`;
    this.#next = Math.max(next, revision + 1);
    this.#resumesAt = source === "header" && this.#watch.isResumed === true ? next : undefined;
    return undefined;
  }

  #tooOld(revision: number): string {
    return `an event of revision ${revision} arrived after all revisions before ${this.#next} were delivered: twice, out of order, or split`;
  }

  /** @returns a description of the first undelivered event in `[from, to)`. */
  #missing(from: number, to: number): string | undefined {
    for (let revision = from; revision < to; revision++) {
      const event = this.#expected(revision)[0];
      if (event !== undefined) return `the ${event.type} of ${event.key} at revision ${revision} was not delivered`;
    }
    return undefined;
  }

  #expected(revision: number): readonly WatchEvent[] {
    return (this.#context.effects.get(revision) ?? []).filter(({ key }) => covers(this.#watch, key));
  }

  #compare(run: readonly WatchEvent[], revision: number, isPart: boolean): string | undefined {
    const expected = this.#expected(revision);
    for (const event of run) {
      const expectedEvent = expected.find(({ key, type }) => key === event.key && type === event.type);
      if (expectedEvent === undefined) return `${event.type} of ${event.key} at revision ${revision} never happened`;
      const difference = differenceOf(event, expectedEvent, this.#watch.withPrevious === true);
      if (difference !== undefined) return `${event.type} of ${event.key} at revision ${revision}: ${difference}`;
    }
    if (new Set(run.map(({ key }) => key)).size < run.length) return `an event of revision ${revision} arrives twice`;
    if (isPart || run.length === expected.length) return undefined;
    return `revision ${revision} has ${expected.length} events in the range, but ${run.length} arrived together`;
  }
}

function differenceOf(event: WatchEvent, expectedEvent: WatchEvent, withPrevious: boolean): string | undefined {
  if (event.type === "put") {
    if (event.value !== expectedEvent.value) return `value ${event.value} instead of ${expectedEvent.value}`;
    for (const field of ["createRevision", "version"] as const) {
      if (event[field] !== undefined && event[field] !== expectedEvent[field]) {
        return `${field} ${event[field]} instead of ${expectedEvent[field]}`;
      }
    }
  }
  if (!withPrevious) return undefined;
  // Compaction may have removed the previous version, but if it is present it must be correct.
  const { previous } = event;
  if (previous === undefined) return undefined;
  if (expectedEvent.previous?.modRevision === previous.modRevision && expectedEvent.previous.value === previous.value)
    return undefined;
  return `previous value ${previous.value}@${previous.modRevision}, which is not the key's previous version`;
}

function runsOfRevision(events: readonly WatchEvent[]): WatchEvent[][] {
  const runs: WatchEvent[][] = [];
  for (const event of events) {
    const last = runs[runs.length - 1];
    if (last?.[0].modRevision === event.modRevision) last.push(event);
    else runs.push([event]);
  }
  return runs;
}
