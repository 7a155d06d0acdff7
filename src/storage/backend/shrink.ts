/**
 * Makes the database file smaller in place: a step at a time, in the commits that run anyway. See bbolt/tail.ts for how.
 *
 * A copy (`defragment`) writes all that is in use and needs as much room beside the file. This writes only what lies behind
 * the place where the file is to end, and needs no room; but it leaves half-full pages as they are.
 */
import type { Clock } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { BoltDb } from "../bbolt/db.ts";
import { findTail, moveTail, type TailPage } from "../bbolt/tail.ts";
import type { Commits } from "./commits.ts";

export interface ShrinkOptions {
  /** Free space that stays in the file, for the writes to come. Default 1 MiB. */
  readonly spareBytes?: number;
  /** Most pages that one step moves. Default 256. */
  readonly pagesMax?: number;
}

/** What shrinking would cost and give. */
export interface ShrinkPlan {
  /** By so much the database gets smaller at most: a large value may find no gap that is wide enough for it. */
  readonly bytesBack: number;
  /** To be written for that. */
  readonly bytesToMove: number;
  /** What a defragmentation writes in its place; so much room does it need beside the file. */
  readonly bytesToCopy: number;
}

export interface ShrinkStep {
  readonly pagesMoved: number;
  /** By so much the file got smaller. */
  readonly bytesBack: number;
  /**
   * `more`: go on, now or later. `over`: nothing is to be gained now. `pinned`: for many steps readers (a snapshot being sent,
   * a long list) have held the pages that would have to become free; try again when they are gone.
   */
  readonly state: "more" | "over" | "pinned";
}

const spareBytesDefault = 1 << 20;
const pagesMaxDefault = 256;
/** Pages looked for at once: a search reads all branch pages, and remembers the key of each page that it finds. */
const searchPagesMax = 1 << 15;
/** While readers hold more free pages than this, no page is moved: the places would be missing to those who write. */
const pinnedPagesMax = 1024;
/** Steps without effect after which a reader counts as a long one. */
const waitingStepsMax = 20;
/** Less than this, or than a quarter of the spare space, is not worth a step: writes in between would make it endless. */
const pagesBackMin = 16;
/** The file grows by so much at once; what it has more than the database is no loss before that. */
const growthBytes = 17 << 20;

export class Shrinking {
  readonly #file: { readonly db: BoltDb };
  readonly #commits: Commits;
  readonly #clock: Clock;
  /** Found and not moved yet, ascending. */
  #tail: TailPage[] = [];
  /** The last step was not the last one. */
  #isUnderWay = false;
  /** Steps without effect in a row, because of readers. */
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
      bytesBack: (highWater - end) * pageSize,
      bytesToMove: db.usedPages(end) * pageSize,
      bytesToCopy: db.usedPages() * pageSize,
    };
  }

  async step({ spareBytes = spareBytesDefault, pagesMax = pagesMaxDefault }: ShrinkOptions = {}): Promise<ShrinkStep> {
    if (!this.#isUnderWay && this.#isDense(spareBytes, growthBytes)) {
      return { pagesMoved: 0, bytesBack: 0, state: "over" };
    }
    if (this.#tail.length === 0 && this.#waitingSteps === 0) await this.#search(spareBytes);
    let { fileSize: sizeBefore, meta: metaBefore } = this.#file.db;
    let pagesMoved = 0;
    let pinnedPages = 0;
    await this.#commits.ride(async (tx, pace) => {
      // Another file may have taken the place of the one of before.
      ({ fileSize: sizeBefore, meta: metaBefore } = this.#file.db);
      const end = this.#end(spareBytes);
      tx.cutsTo = end;
      ({ pinnedPages } = tx);
      if (pinnedPages <= pinnedPagesMax) pagesMoved = await moveTail(tx, this.#tail, { end, pagesMax, pace });
    });
    const { fileSize, meta } = this.#file.db;
    const bytesBack = Math.max(0, sizeBefore - fileSize);
    const hasChanged = pagesMoved > 0 || bytesBack > 0 || meta.highWater < metaBefore.highWater;
    const state = this.#stateAfter(hasChanged, pinnedPages > 0, spareBytes);
    this.#isUnderWay = state !== "over";
    return { pagesMoved, bytesBack, state };
  }

  #stateAfter(hasChanged: boolean, isPinned: boolean, spareBytes: number): ShrinkStep["state"] {
    if (!hasChanged && isPinned) {
      this.#waitingSteps++;
      if (this.#waitingSteps < waitingStepsMax) return "more";
      this.#waitingSteps = 0;
      return "pinned";
    }
    // When the readers are gone there may be places that were missing before.
    const isWorthAnother = hasChanged || this.#waitingSteps > 0;
    this.#waitingSteps = 0;
    return isWorthAnother && !this.#isDense(spareBytes, 0) ? "more" : "over";
  }

  /** The page with which the file can end once all behind it have moved; where it ends now when little is to be gained. */
  #end(spareBytes: number): number {
    const { db } = this.#file;
    const sparePages = Math.ceil(spareBytes / db.meta.pageSize);
    const end = db.usedPages() + sparePages;
    return end + Math.max(pagesBackMin, sparePages >>> 2) < db.meta.highWater ? end : db.meta.highWater;
  }

  /** @param slackBytes - that the file may have more than the database. */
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
