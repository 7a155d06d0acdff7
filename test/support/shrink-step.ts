/** One commit that moves pages from the end of a database to its front, as in `Backend.shrink`, but without a backend. */
import { runToCompletion } from "../../src/base/steps.ts";
import type { BoltDb } from "../../src/storage/bbolt/db.ts";
import { findTail, moveTail } from "../../src/storage/bbolt/relocate-pages.ts";
import type { Tx } from "../../src/storage/bbolt/tx.ts";

const sparePages = 8;

/** @param change - writes of the same transaction. @returns how many pages moved. */
export async function shrinkStep(db: BoltDb, pagesMax: number, change?: (tx: Tx) => void): Promise<number> {
  const end = db.usedPages() + sparePages;
  const reader = db.begin(false);
  const tail = runToCompletion(findTail(reader, end));
  reader.rollback();
  const tx = db.begin(true);
  change?.(tx);
  tx.truncateTo = end;
  const moved = runToCompletion(moveTail(tx, tail, { end, pagesMax }));
  await tx.commit();
  return moved;
}
