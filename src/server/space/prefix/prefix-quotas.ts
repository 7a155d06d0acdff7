/** Assembles the prefix quotas of one member. Until {@link MemberPrefixQuotas.configure} sets a quota, nothing runs. */
import type { Steps } from "../../../base/steps.ts";
import type { Store } from "../../../mvcc/store.ts";
import { type Job, type Slicer, slicerOf } from "../../../platform/slicer.ts";
import { EtcdError } from "../../../wire/errors.ts";
import type { PutRequest, TxnRequest } from "../../../wire/hot/types.ts";
import type { MemberConfig } from "../../contract/config.ts";
import {
  type Limits,
  type PrefixQuotas,
  type QuotaRejection,
  type QuotaRule,
  quotaShare,
  type QuotaUsage,
  type Release,
} from "../../contract/prefix-quotas.ts";
import { type Accounts, type Decision, PREFIX_UNITS, PrefixAdmission } from "./admission.ts";
import { type ChargeParts, chargesOf } from "./charges.ts";
import { childrenOf } from "./children.ts";
import { PrefixCounters } from "./counters.ts";
import { HistoryCompactor, type HistoryCompactorParts } from "./history-compactor.ts";
import { Overdrafts } from "./overdrafts.ts";
import { prefixBytes, prefixText, RuleTable } from "./rule-table.ts";
import { ViolationLog } from "./violation-log.ts";

const SAMPLE_MS = 5_000;
/** The pause after a measurement is at least this many times its duration, which grows with the number of children. */
const SAMPLE_PAUSE_FACTOR = 50;
const SAMPLED_CHILDREN = 20;
/** The children that one measurement lists, over all quotas. */
const LISTED_CHILDREN_MAX = 1_000;

export interface PrefixQuotasParts extends HistoryCompactorParts {
  readonly config: Pick<MemberConfig, "space" | "autoCompaction" | "maxRequestBytes">;
  readonly store: Store;
}

export class MemberPrefixQuotas implements PrefixQuotas {
  limits: Limits | undefined = undefined;
  fileError: string | undefined = undefined;
  isActive = false;
  latest: readonly QuotaUsage[] = [];
  readonly #parts: PrefixQuotasParts;
  readonly #slicer: Slicer;
  readonly #compactor: HistoryCompactor;
  readonly #admission: PrefixAdmission;
  readonly #violations: ViolationLog;
  readonly #overdrafts: Overdrafts;
  /** What waits for the newest reservation; undefined once that is released. */
  #waiting: (() => void)[] | undefined;
  #state: Accounts & ChargeParts;
  #sampling: Job | undefined;
  #nextSampleMs = 0;

  constructor(parts: PrefixQuotasParts) {
    const { store, clock, log } = parts;
    this.#parts = parts;
    this.#slicer = slicerOf(clock);
    this.#compactor = new HistoryCompactor(parts);
    this.#admission = new PrefixAdmission({ store, meter: this.#slicer.meter, compactor: this.#compactor });
    this.#violations = new ViolationLog(store, clock, log);
    this.#overdrafts = new Overdrafts(store);
    this.#state = this.#stateOf([]);
  }

  get compactions(): number {
    return this.#compactor.compactions;
  }

  configure(limits: Limits): void {
    this.limits = limits;
    this.isActive = limits.quotas.length > 0;
    this.#state = this.#stateOf(limits.quotas);
    this.#parts.store.usageObserver = this.isActive ? this.#state.counters : undefined;
    this.#compactor.forget();
    this.#violations.retain(limits.quotas);
    this.latest = [];
    this.#sample();
  }

  *tryReserve(write: PutRequest | TxnRequest, mayWrite: (key: Uint8Array) => boolean): Steps<Release | undefined> {
    const { release, violations } = yield* this.#decide(write, mayWrite);
    if (release === undefined) return undefined;
    for (const violation of violations) this.#violations.record(violation);
    return this.#asNewest(release);
  }

  afterReservations(callback: () => void): void {
    if (this.#waiting === undefined) callback();
    else this.#waiting.push(callback);
  }

  *reserve(write: PutRequest | TxnRequest): Steps<Release> {
    const { release, violations } = yield* this.#decide(write, () => true);
    for (const violation of violations) this.#violations.record(violation);
    if (release === undefined) throw new EtcdError("noSpace");
    return this.#asNewest(release);
  }

  lastRejectionOf(rule: QuotaRule): QuotaRejection | undefined {
    return this.#violations.lastRejectionOf(rule);
  }

  *measure(childrenMax: number): Steps<QuotaUsage[]> {
    const rules = this.limits?.quotas ?? [];
    const parents = rules.filter(({ isPerChild }) => isPerChild).length;
    const count = Math.min(childrenMax, Math.ceil(LISTED_CHILDREN_MAX / parents));
    const usages: QuotaUsage[] = [];
    for (const rule of rules) usages.push(yield* this.#measureRule(rule, count));
    return usages;
  }

  /** Call every second. */
  tick(): void {
    if (!this.isActive) return;
    if (this.#parts.clock.monotonic() >= this.#nextSampleMs) this.#sample();
    void this.#compactor.tick((prefix) => this.#state.counters.peek(prefix).historyBytes);
  }

  stop(): void {
    this.#sampling?.cancel();
  }

  /** Proposals are normally applied in order, so the newest reservation is the last to be released. */
  #asNewest(release: Release): Release {
    const waiting: (() => void)[] = [];
    this.#waiting = waiting;
    return (mayHaveStored) => {
      release(mayHaveStored);
      if (this.#waiting === waiting) this.#waiting = undefined;
      for (const callback of waiting) callback();
    };
  }

  #stateOf(rules: readonly QuotaRule[]): Accounts & ChargeParts {
    const { store, config } = this.#parts;
    const table = new RuleTable(rules);
    return {
      table,
      store,
      meter: this.#slicer.meter,
      counters: new PrefixCounters(store, table),
      overdrafts: this.#overdrafts,
      pendingGrowth: (prefix) => Math.min(this.#admission.pendingOf(prefix).liveBytes, config.maxRequestBytes),
    };
  }

  *#decide(write: PutRequest | TxnRequest, mayWrite: (key: Uint8Array) => boolean): Steps<Decision> {
    for (;;) {
      const state = this.#state;
      const charges = yield* chargesOf(state, write, mayWrite);
      if (charges === undefined) return { release: undefined, violations: [] };
      const decision = yield* this.#admission.decide(charges, state);
      if (state === this.#state) return decision;
      // The limits changed between two steps, and the old counters no longer follow the store.
      decision.release?.(false);
    }
  }

  *#measureRule(rule: QuotaRule, count: number): Steps<QuotaUsage> {
    const fullest: QuotaUsage["prefixes"][number][] = [];
    let children = 0;
    for (const prefix of rule.isPerChild ? childrenOf(this.#parts.store, rule.prefix) : [prefixText(rule.prefix)]) {
      if (prefix !== undefined) {
        const used = this.#state.counters.peek(prefix);
        if (this.limits?.quotas.includes(rule) === true) this.#compactor.note(rule, prefix, used.historyBytes, 0);
        if (rule.isPerChild) children++;
        const share = quotaShare(used, rule.limits);
        const at = fullest.findLastIndex((other) => quotaShare(other, rule.limits) >= share) + 1;
        if (at < count) fullest.splice(at, 0, { ...used, prefix: prefixBytes(prefix) });
        if (fullest.length > count) fullest.pop();
      }
      if (this.#slicer.meter.spend(PREFIX_UNITS)) yield;
    }
    return { rule, exceededWrites: this.#violations.writesOf(rule), children, prefixes: fullest };
  }

  #sample(): void {
    const { clock } = this.#parts;
    const startedMs = clock.monotonic();
    this.#sampling?.cancel();
    this.#nextSampleMs = Infinity;
    this.#sampling = this.#slicer.start("prefix quotas", this.measure(SAMPLED_CHILDREN), (usages) => {
      const nowMs = clock.monotonic();
      this.latest = usages;
      this.#nextSampleMs = nowMs + Math.max(SAMPLE_MS, (nowMs - startedMs) * SAMPLE_PAUSE_FACTOR);
    });
  }
}
