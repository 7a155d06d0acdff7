/**
 * Failpoints let a test crash, delay or fail a member at named locations. The names are those of etcd 3.6's test
 * builds, and the syntax is gofail's.
 *
 *     terms = term ( "->" term )*            the first term whose conditions all hold triggers
 *     term  = ( COUNT "*" | PERCENT "%" )* action [ "(" value ")" ]
 *
 *     panic            exit immediately, without flushing
 *     sleep(250)       block this code path for milliseconds, or for a Go duration as in sleep("10s")
 *     return("text")   return the text to the calling code, which treats it as an error
 *     print            print the failpoint's name
 *     off              do nothing
 *
 * Example: `2*off->1*sleep("1s")->50%panic` ignores two hits, delays the third by a second, then panics on half of the
 * hits.
 *
 * Each member has its own {@link FailpointSlots} in its platform. A disabled failpoint is an undefined property, so it
 * costs one property read. The actions are injected ({@link FailpointEffects}), so that the simulator can use virtual
 * time.
 *
 * @see gofail's runtime/terms.go
 */
import { formatDuration, parseDuration } from "./duration.ts";

/** In alphabetical order, as `GET /` lists them. The misspelling "Snaphot" is etcd's. */
export const failpointNames = [
  "afterCommit",
  "afterIsMemberExist",
  "afterStartDBTxn",
  "afterWritebackBuf",
  "applyAfterOpenSnapshot",
  "applyBeforeOpenSnapshot",
  "beforeApplyOneConfChange",
  "beforeApplyOneEntryNormal",
  "beforeCheckpointInLeaseRenew",
  "beforeCommit",
  "beforeLookupWhenForwardLeaseTimeToLive",
  "beforeLookupWhenLeaseTimeToLive",
  "beforePublishing",
  "beforeSendWatchResponse",
  "beforeStartDBTxn",
  "beforeWritebackBuf",
  "commitAfterPreCommitHook",
  "commitBeforePreCommitHook",
  "compactAfterCommitBatch",
  "compactAfterCommitScheduledCompact",
  "compactAfterSetFinishedCompact",
  "compactBeforeCommitBatch",
  "compactBeforeCommitScheduledCompact",
  "compactBeforeSetFinishedCompact",
  "defragBeforeCopy",
  "defragBeforeRename",
  "defragOpenFileError",
  "defragdbFail",
  "raftAfterApplySnap",
  "raftAfterSave",
  "raftAfterSaveSnap",
  "raftAfterWALRelease",
  "raftBeforeAdvance",
  "raftBeforeApplySnap",
  "raftBeforeFollowerSend",
  "raftBeforeLeaderSend",
  "raftBeforeSave",
  "raftBeforeSaveSnap",
  "raftBeforeWALSaveSnaphot",
  "snapDBDirSyncError",
  "snapDBRenameBeforeDirSync",
  "walAfterSync",
  "walBeforeSync",
] as const;

export type FailpointName = (typeof failpointNames)[number];

/** The failpoints of one member. A disabled failpoint is undefined. */
export type FailpointSlots = { readonly [Name in FailpointName]?: Failpoint | undefined };

/** For a member without failpoints. */
export const failpointsOff: FailpointSlots = Object.freeze({});

/** Implements the actions. */
export interface FailpointEffects {
  /** Terminates the real or simulated process. No code of the member runs afterwards. */
  panic(message: string): never;
  delay(ms: number): Promise<void>;
  /** A random number in [0, 1). */
  random(): number;
  print(line: string): void;
}

export class FailpointSyntaxError extends Error {
  override readonly name = "FailpointSyntaxError";
}

/**
 * An enabled failpoint. Asynchronous code calls {@link pass} or {@link hold}. For a failpoint inside a synchronous
 * operation, {@link prepare} sleeps before the operation, and {@link hit} performs every other action at the
 * failpoint's location.
 */
export class Failpoint {
  readonly name: FailpointName;
  /** The unparsed terms. */
  readonly terms: string;
  readonly #chain: Term[];
  readonly #effects: FailpointEffects;
  #hits = 0;
  /** The term that {@link prepare} selected for the next {@link hit}; null if `hit` has nothing to do. */
  #selected: Term | null | undefined;

  /** @throws {FailpointSyntaxError} */
  constructor(name: FailpointName, terms: string, effects: FailpointEffects) {
    this.name = name;
    this.terms = terms;
    this.#chain = parseTerms(terms);
    this.#effects = effects;
  }

  /** How often a term has triggered. */
  get hits(): number {
    return this.#hits;
  }

  /** Evaluates the failpoint in asynchronous code. @returns the value of a triggered `return` action. */
  pass(): Promise<string | undefined> {
    const term = this.#trigger(this.#select());
    if (term?.action === "sleep") return this.#effects.delay(term.sleepMs).then(() => undefined);
    return Promise.resolve(term?.action === "return" ? term.value : undefined);
  }

  /** Evaluates the failpoint without a promise unless it sleeps. @returns the sleep; undefined to continue immediately. */
  hold(): Promise<void> | undefined {
    const term = this.#trigger(this.#select());
    return term?.action === "sleep" ? this.#effects.delay(term.sleepMs) : undefined;
  }

  /**
   * Call before a synchronous operation that contains the failpoint. Sleeps if the next {@link hit} would sleep.
   *
   * @returns the sleep; undefined to start immediately, also on a repeated call before `hit`.
   */
  prepare(): Promise<void> | undefined {
    if (this.#selected !== undefined) return undefined;
    const term = this.#select();
    this.#selected = term ?? null;
    if (term?.action !== "sleep") return undefined;
    this.#selected = null;
    this.#trigger(term);
    return this.#effects.delay(term.sleepMs);
  }

  /** Evaluates the failpoint in synchronous code. @returns the value of a triggered `return` action. */
  hit(): string | undefined {
    const term = this.#trigger(this.#selected === undefined ? this.#select() : (this.#selected ?? undefined));
    this.#selected = undefined;
    return term?.action === "return" ? term.value : undefined;
  }

  #select(): Term | undefined {
    return this.#chain.find((candidate) => this.#conditionsHold(candidate));
  }

  #trigger(term: Term | undefined): Term | undefined {
    if (term === undefined) return undefined;
    this.#hits++;
    if (term.action === "panic") {
      const text = term.value === "" ? this.name : term.value;
      this.#effects.panic(`failpoint panic: ${text}`);
    }
    if (term.action === "print") this.#effects.print(`failpoint print: ${this.name}`);
    return term;
  }

  #conditionsHold(term: Term): boolean {
    for (const condition of term.conditions) {
      if (condition.kind === "probability" && this.#effects.random() >= condition.probability) return false;
      if (condition.kind === "count" && condition.left-- <= 0) return false;
    }
    return true;
  }
}

/** Enables and disables the failpoints of one member. */
export class Failpoints {
  /** The read-only view that the member's code checks. */
  readonly slots: FailpointSlots;
  readonly #slots: { [Name in FailpointName]?: Failpoint | undefined };
  readonly #effects: FailpointEffects;

  constructor(effects: FailpointEffects) {
    // Creates all properties up front, so that the object's V8 shape never changes.
    this.#slots = Object.fromEntries(failpointNames.map((name) => [name, undefined]));
    this.slots = this.#slots;
    this.#effects = effects;
  }

  /** @throws {FailpointSyntaxError} without changing anything. */
  set(name: FailpointName, terms: string): void {
    this.#slots[name] = new Failpoint(name, terms, this.#effects);
  }

  clear(name: FailpointName): void {
    this.#slots[name] = undefined;
  }

  /** Applies `name=terms;name=terms`. @throws {FailpointSyntaxError} also for an unknown name, without changing anything. */
  setAll(text: string): void {
    const points: Failpoint[] = [];
    for (const part of text.split(";")) {
      if (part === "") continue;
      const [name, terms, ...extra] = part.split("=");
      if (terms === undefined || extra.length > 0)
        throw new FailpointSyntaxError(`bad failpoint ${JSON.stringify(part)}`);
      if (!isFailpointName(name)) throw new FailpointSyntaxError(`failpoint ${JSON.stringify(name)} does not exist`);
      points.push(new Failpoint(name, terms, this.#effects));
    }
    for (const point of points) this.#slots[point.name] = point;
  }

  /** `name=terms` for every failpoint, sorted. The terms of a disabled failpoint are empty. */
  list(): string[] {
    return failpointNames.map((name) => `${name}=${this.#slots[name]?.terms ?? ""}`);
  }
}

export function isFailpointName(name: string): name is FailpointName {
  return (failpointNames as readonly string[]).includes(name);
}

type Condition =
  | { readonly kind: "probability"; readonly probability: number }
  | { readonly kind: "count"; left: number };

interface Term {
  readonly conditions: readonly Condition[];
  readonly action: "panic" | "sleep" | "return" | "print" | "off";
  readonly value: string;
  readonly sleepMs: number;
}

const conditionPattern = /^(?:(\d+(?:\.\d*)?)%|(\d+)\*)/;
const actionPattern = /^(panic|sleep|return|print|off)(?:\((?:("(?:[^"\\]|\\.)*")|(-?\d+|true|false)?)\))?/;

function parseTerms(text: string): Term[] {
  const chain: Term[] = [];
  for (let rest = text.trim(); ;) {
    const { term, length } = parseTerm(rest, text);
    chain.push(term);
    rest = rest.slice(length);
    if (rest === "") return chain;
    if (!rest.startsWith("->")) throw badTerms(text, rest);
    rest = rest.slice(2);
  }
}

function parseTerm(start: string, all: string): { term: Term; length: number } {
  const conditions: Condition[] = [];
  let rest = start;
  for (let match = conditionPattern.exec(rest); match !== null; match = conditionPattern.exec(rest)) {
    if (match[1] === undefined) conditions.push({ kind: "count", left: Number(match[2]) });
    else conditions.push({ kind: "probability", probability: Number(match[1]) / 100 });
    rest = rest.slice(match[0].length);
  }
  const match = actionPattern.exec(rest);
  if (match === null) throw badTerms(all, rest);
  const [whole, name, quoted, bare] = match;
  const action = name as Term["action"];
  const value = quoted === undefined ? (bare ?? "") : unquote(quoted, all);
  const sleepMs = action === "sleep" ? sleepOf(value, quoted !== undefined, all) : 0;
  return { term: { conditions, action, value, sleepMs }, length: start.length - rest.length + whole.length };
}

function sleepOf(value: string, isQuoted: boolean, all: string): number {
  try {
    const ms = isQuoted ? parseDuration(value) : Number.parseInt(value, 10);
    if (ms >= 0) return ms;
  } catch {
    // Reported below, with the complete terms.
  }
  throw new FailpointSyntaxError(
    `could not parse ${JSON.stringify(all)}: sleep takes milliseconds or a duration like "${formatDuration(10_000)}"`,
  );
}

function unquote(text: string, all: string): string {
  try {
    return JSON.parse(text) as string;
  } catch (cause) {
    throw new FailpointSyntaxError(`could not parse ${JSON.stringify(all)}: bad text ${text}`, { cause });
  }
}

function badTerms(all: string, rest: string): FailpointSyntaxError {
  return new FailpointSyntaxError(`could not parse ${JSON.stringify(all)} from ${JSON.stringify(rest)} on`);
}
