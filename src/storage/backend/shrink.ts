/**
 * Shrinks the database file in place, one step per regular commit. See bbolt/relocate-pages.ts for the algorithm.
 *
 * Defragmentation rewrites all data in use and needs as much free disk space. Shrinking writes only the pages after the
 * new end of the file and needs no extra space, but it leaves half-full pages as they are.
 */
import type { Clock } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { BoltDb } from "../bbolt/db.ts";
import { findTail, moveTail, type TailPage } from "../bbolt/relocate-pages.ts";
import type { Commits } from "./commits.ts";

export interface ShrinkOptions {
  /** Free space that stays in the file for future writes. Default 1 MiB. */
  readonly spareBytes?: number;
  /** Maximum number of pages that one step moves. Default 256. */
  readonly pagesMax?: number;
}

/** The estimated cost and gain of shrinking. */
export interface ShrinkPlan {
  /** Upper bound on the bytes reclaimed; a large value may not fit into any free run. */
  readonly bytesReclaimed: number;
  /** Bytes that shrinking writes. */
  readonly bytesToMove: number;
  /** Bytes that defragmentation would write instead, and the free disk space that it needs. */
  readonly bytesToCopy: number;
}

export interface ShrinkStep {
  readonly pagesMoved: number;
  /** Bytes by which the file shrank. */
  readonly bytesReclaimed: number;
  /**
   * `more`: call again. `over`: nothing can be reclaimed now. `pinned`: for many steps, readers such as a snapshot
   * transfer or a long range have held the pages that must be freed; retry after they finish.
   */
  readonly state: "more" | "over" | "pinned";
}

const spareBytesDefault = 1 << 20;
const pagesMaxDefault = 256;
/** Maximum pages per search. A search reads all branch pages and records the key of each page that it finds. */
const searchPagesMax = 1 << 15;
/** While readers hold more free pages than this, no page is moved: writers need the remaining free pages. */
const pinnedPagesMax = 1024;
/** Steps without progress after which a reader counts as long-lived. */
const waitingStepsMax = 20;
/**
 * A gain below this, or below a quarter of the spare space, is not worth a step: concurrent writes would make shrinking
 * endless.
 */
const reclaimedPagesMin = 16;
/** The file's growth increment. Up to this much file space beyond the database does not count as waste. */
const growthBytes = 17 << 20;

export class Shrinker {
  readonly #file: { readonly db: BoltDb };
  readonly #commits: Commits;
  readonly #clock: Clock;
  /** Pages that were found and not moved yet, in ascending order. */
  #tail: TailPage[] = [];
  /** Shrinking has started and needs further steps. */
  #isInProgress = false;
  /** Consecutive steps in which readers prevented progress. */
  #waitingSteps = 0;

  constructor(file: { readonly db: BoltDb }, commits: Commits, clock: Clock) {
    this.#file = file;
    this.#commits = commits;
    this.#clock = clock;
  }

  plan(spareBytes = spareBytesDefault): ShrinkPlan {
    const { db } = this.#file;
    const { highWater, pageSize } = db.meta;
    const end = this.#end(spareBytes);
    return {
      bytesReclaimed: (highWater - end) * pageSize,
      bytesToMove: db.usedPages(end) * pageSize,
      bytesToCopy: db.usedPages() * pageSize,
    };
  }

  async step({ spareBytes = spareBytesDefault, pagesMax = pagesMaxDefault }: ShrinkOptions = {}): Promise<ShrinkStep> {
    if (!this.#isInProgress && this.#isDense(spareBytes, growthBytes)) {
      return { pagesMoved: 0, bytesReclaimed: 0, state: "over" };
    }
    if (this.#tail.length === 0 && this.#waitingSteps === 0) await this.#search(spareBytes);
    let { fileSize: sizeBefore, meta: metaBefore } = this.#file.db;
    let pagesMoved = 0;
    let pinnedPages = 0;
    await this.#commits.addToNextCommit(async (tx, pace) => {
      // The file may have been replaced since the step was scheduled.
      ({ fileSize: sizeBefore, meta: metaBefore } = this.#file.db);
      const end = this.#end(spareBytes);
      tx.truncateTo = end;
      ({ pinnedPages } = tx);
      if (pinnedPages <= pinnedPagesMax) pagesMoved = await pace.run(moveTail(tx, this.#tail, { end, pagesMax }));
    });
    const { fileSize, meta } = this.#file.db;
    const reclaimed = Math.max(0, sizeBefore - fileSize);
    const hasChanged = pagesMoved > 0 || reclaimed > 0 || meta.highWater < metaBefore.highWater;
    const state = this.#stateAfter(hasChanged, pinnedPages > 0, spareBytes);
    this.#isInProgress = state !== "over";
    return { pagesMoved, bytesReclaimed: reclaimed, state };
  }

  #stateAfter(hasChanged: boolean, isPinned: boolean, spareBytes: number): ShrinkStep["state"] {
    if (!hasChanged && isPinned) {
      this.#waitingSteps++;
      if (this.#waitingSteps < waitingStepsMax) return "more";
      this.#waitingSteps = 0;
      return "pinned";
    }
    // Finished readers may have released pages that were unavailable before.
    const isWorthAnother = hasChanged || this.#waitingSteps > 0;
    this.#waitingSteps = 0;
    return isWorthAnother && !this.#isDense(spareBytes, 0) ? "more" : "over";
  }

  /** The page at which the file can end once all later pages have moved; the current end if the gain is small. */
  #end(spareBytes: number): number {
    const { db } = this.#file;
    const sparePages = Math.ceil(spareBytes / db.meta.pageSize);
    const end = db.usedPages() + sparePages;
    return end + Math.max(reclaimedPagesMin, sparePages >>> 2) < db.meta.highWater ? end : db.meta.highWater;
  }

  /** @param slackBytes - how much larger than the database the file may be. */
  #isDense(spareBytes: number, slackBytes: number): boolean {
    const { fileSize, meta } = this.#file.db;
    return this.#end(spareBytes) === meta.highWater && fileSize <= meta.highWater * meta.pageSize + slackBytes;
  }

  async #search(spareBytes: number): Promise<void> {
    const { db } = this.#file;
    const end = this.#end(spareBytes);
    const from = db.tailStart(end, searchPagesMax);
    if (from === db.meta.highWater) return;
    const tx = db.begin(false);
    try {
      this.#tail = await slicerOf(this.#clock).run("database shrink", findTail(tx, from));
    } finally {
      tx.rollback();
    }
  }
}
