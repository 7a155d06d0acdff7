/**
 * Compacts when a prefix nears its history limit, because its owner may have no permission to compact. A compaction affects
 * all prefixes, so it keeps the whole retention period: one tenant cannot shorten the history of the others.
 */
import { printableKey } from "../../../base/printable-key.ts";
import type { Store } from "../../../mvcc/store.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { MemberConfig } from "../../contract/config.ts";
import type { QuotaRule } from "../../contract/prefix-quotas.ts";
import { type CompactableHistory, compactableRevision } from "../compaction-rule.ts";
import type { RevisionHistory } from "../revision-history.ts";
import { setBounded } from "./counters.ts";
import { prefixBytes } from "./rule-table.ts";

/** With the default history limit, the other half has room for deleting every key. */
const COMPACT_SHARE = 1 / 2;
/** A compaction reads the whole database, so there are at most this many in `--quorate-space-history`. */
const COMPACTIONS_PER_PERIOD = 10;
/** One is enough to cause a compaction, and a forgotten prefix is noted again. */
const NEEDS_MAX = 16;

export interface HistoryCompactorParts {
  readonly config: Pick<MemberConfig, "space" | "autoCompaction">;
  readonly store: Pick<Store, "currentRevision" | "compactRevision" | "pendingCompactions">;
  readonly history: Pick<RevisionHistory, "oldRevision">;
  readonly compactable: () => CompactableHistory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly compact: (revision: number) => Promise<EtcdError | undefined>;
}

export class HistoryCompactor {
  compactions = 0;
  readonly #parts: HistoryCompactorParts;
  /** By prefix: the history above which it needs a compaction. */
  readonly #needs = new Map<string, number>();
  #compactRevision: number;
  /** The last attempt, or the last compaction by anyone. */
  #compactedMs = -Infinity;

  constructor(parts: HistoryCompactorParts) {
    this.#parts = parts;
    this.#compactRevision = parts.store.compactRevision;
  }

  /** @param addedBytes - the history that a write wants to add. */
  note({ isEnforced, limits }: QuotaRule, prefix: string, historyBytes: number, addedBytes: number): void {
    const bytesMax = Math.max(0, Math.min(limits.historyBytes * COMPACT_SHARE, limits.historyBytes - addedBytes));
    if (isEnforced && historyBytes > bytesMax) setBounded(this.#needs, prefix, bytesMax, NEEDS_MAX);
  }

  /** Call when the limits change. */
  forget(): void {
    this.#needs.clear();
  }

  /** Call every second. */
  async tick(historyBytesOf: (prefix: string) => number): Promise<void> {
    const { config, store, history, compactable, clock, log, compact } = this.#parts;
    const { currentRevision, compactRevision } = store;
    const nowMs = clock.monotonic();
    if (compactRevision !== this.#compactRevision) this.#compactedMs = nowMs;
    this.#compactRevision = compactRevision;
    if (compactable() === "none" || store.pendingCompactions > 0) return;
    if (nowMs - this.#compactedMs < config.space.historyMs / COMPACTIONS_PER_PERIOD) return;
    for (const [prefix, bytesMax] of this.#needs) if (historyBytesOf(prefix) <= bytesMax) this.#needs.delete(prefix);
    if (this.#needs.size === 0) return;
    const { autoCompaction } = config;
    const oldRevision = history.oldRevision(nowMs);
    const revision = compactableRevision({ oldRevision, currentRevision, compactRevision, autoCompaction });
    if (revision === undefined) return;
    const [prefix] = this.#needs.keys();
    const fields = { revision, prefix: printableKey(prefixBytes(prefix)) };
    this.#compactedMs = nowMs;
    const error = await compact(revision);
    if (error === undefined) {
      this.compactions++;
      log.info("compacted old revisions because a prefix nears its history limit", fields);
    } else if (error.reason !== "compacted") log.warn("failed to compact old revisions", { ...fields, error });
  }
}
