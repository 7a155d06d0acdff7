/**
 * The last resort when the reserve is low: compacts all history, however recent. Every lock renewal and every step of a
 * deletion leaves an old revision, so no fixed reserve lasts until they are older than `--quorate-space-history`.
 *
 * The member that needs the space proposes the compaction.
 */
import { humanSize } from "../../base/human-size.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Logger } from "../../platform/logger.ts";
import type { EtcdError } from "../../wire/errors.ts";
import type { CompactableHistory } from "./compaction-rule.ts";

/** Less history than this share of the reserve is not worth a compaction. */
const WORTHWHILE_SHARE = 1 / 32;

export interface ReserveCompactorParts {
  readonly compactable: () => CompactableHistory;
  readonly reserveBytes: number;
  readonly store: Pick<Store, "currentRevision" | "compactRevision" | "pendingCompactions" | "usage" | "whenCompacted">;
  readonly log: Logger;
  readonly isAlarmRaised: () => boolean;
  readonly compact: (revision: number) => Promise<EtcdError | undefined>;
}

export class ReserveCompactor {
  compactions = 0;
  readonly #parts: ReserveCompactorParts;
  #isProposing = false;
  /** The pages of compactions up to this revision are free: their last batch is committed. */
  #freedRevision: number;
  #isAwaitingCommit = false;
  #measured = { revision: 0, compactRevision: 0, historyBytes: 0 };

  constructor(parts: ReserveCompactorParts) {
    this.#parts = parts;
    this.#freedRevision = parts.store.compactRevision;
  }

  /** Whether a compaction is in progress, or is allowed and would free enough. */
  get canFreeSpace(): boolean {
    const { compactable, reserveBytes, store, isAlarmRaised } = this.#parts;
    if (reserveBytes === 0 || isAlarmRaised()) return false;
    if (this.#isRunning) return true;
    if (compactable() !== "all") return false;
    return store.currentRevision > store.compactRevision && this.#historyBytes >= reserveBytes * WORTHWHILE_SHARE;
  }

  /** Proposes a compaction unless one is in progress. */
  start(): void {
    if (this.#isRunning) this.observe();
    else void this.#run();
  }

  /** Follows the latest compaction, regardless of its proposer, until it is committed. Call it regularly. */
  observe(): void {
    const { store, reserveBytes } = this.#parts;
    const revision = store.compactRevision;
    if (reserveBytes === 0 || this.#isAwaitingCommit || revision === this.#freedRevision) return;
    this.#isAwaitingCommit = true;
    store.whenCompacted(() => {
      this.#isAwaitingCommit = false;
      this.#freedRevision = revision;
    });
  }

  /** Cached, because it is summed over the index and every deferred write polls it. */
  get #historyBytes(): number {
    const { store } = this.#parts;
    const { currentRevision: revision, compactRevision } = store;
    if (revision !== this.#measured.revision || compactRevision !== this.#measured.compactRevision) {
      this.#measured = { revision, compactRevision, historyBytes: store.usage.historyBytes };
    }
    return this.#measured.historyBytes;
  }

  get #isRunning(): boolean {
    const { pendingCompactions, compactRevision } = this.#parts.store;
    return this.#isProposing || pendingCompactions > 0 || compactRevision !== this.#freedRevision;
  }

  async #run(): Promise<void> {
    const { store, log, compact } = this.#parts;
    const revision = store.currentRevision;
    const history = humanSize(store.usage.historyBytes);
    this.#isProposing = true;
    const error = await compact(revision);
    this.#isProposing = false;
    if (error !== undefined) return log.debug("failed to compact recent history", { revision, error });
    this.compactions++;
    log.warn("compacted recent history because the space reserve is low", { revision, history });
  }
}
