/**
 * Lets synchronous code wait for the disk. Inside {@link attempt}, a read whose bytes are not in memory throws a {@link Wait}.
 * A generator yields it, its runner resumes the generator when the bytes have arrived, and the code runs again. Such code must
 * therefore read before it changes anything, or record its progress.
 *
 * Outside of an attempt a read blocks, and so does a generator that is resumed early. Tools and startup rely on that.
 */

/** A pending read. It starts with {@link begin}, so one that is dropped earlier costs no I/O. */
export abstract class Wait {
  /** Whether the read has completed or failed. */
  abstract readonly isDone: boolean;
  abstract readonly error: Error | undefined;
  /** Also waits for the read-ahead, and ignores its errors. For a reader that needs all of it, and would otherwise read it again. */
  awaitsAll = false;
  /** The read-ahead is the next rows of a list, so the wait may take a turn (platform/read-turns.ts). */
  isForList = false;
  /** Also waits for the read-ahead, until {@link expire}. Set it before {@link begin}. */
  hasTurn = false;
  /** A wait that can have a turn sets this in {@link release}. */
  isReleased = false;
  /** Whether so many others are reading that anything beyond the reader's next step would be evicted unused. */
  isMemoryContended(): boolean {
    return false;
  }
  /** The fraction of the memory for reads that a turn would take; 0 if the wait needs no turn. */
  turnFraction(): number {
    return 0;
  }
  /** Stops waiting for the read-ahead, because the turn has reached its deadline. */
  expire?(): void;
  /**
   * Calls `resume` when the read completes, but never before this returns or after {@link release}. Replaces an earlier
   * `resume`.
   */
  abstract begin(resume: () => void): void;
  /** The bytes stay in memory until this is called. Idempotent. */
  abstract release(): void;
}

/** Work that pauses only for the disk. */
export type Waits<T> = Generator<Wait, T, undefined>;

const aheadPositionsMax = 512;
let isInAttempt = false;

/** Whether a read must throw a {@link Wait} instead of blocking. */
export function mustNotBlock(): boolean {
  return isInAttempt;
}

export function suspend(wait: Wait): never {
  // oxlint-disable-next-line typescript/only-throw-error -- Capturing a stack trace would cost more than the read.
  throw wait;
}

/** @returns the result of `read`, or the {@link Wait} that it threw. */
export function attempt<T>(read: () => T): T | Wait {
  const wasInAttempt = isInAttempt;
  isInAttempt = true;
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof Wait) return thrown;
    throw thrown;
  } finally {
    isInAttempt = wasInAttempt;
  }
}

/** Runs `read` inside an attempt. If it has to wait, `readAhead` can add to that wait first. */
export function withReadAhead<T>(read: () => T, readAhead: (wait: Wait) => void): T {
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof Wait) readAhead(thrown);
    throw thrown;
  }
}

/**
 * Repeats `read` until it completes. Everything that it has waited for stays in memory meanwhile, so it cannot starve.
 *
 * @param progress - for a `read` that continues where it was interrupted: when the number changes, earlier bytes are released.
 * @throws the error of a failed read.
 */
export function* reading<T>(read: () => T, progress?: () => number): Waits<T> {
  let result = attempt(read);
  if (!(result instanceof Wait)) return result;
  const held: Wait[] = [];
  let heldAt = progress?.();
  try {
    while (result instanceof Wait) {
      if (progress?.() !== heldAt) for (const wait of held.splice(0)) wait.release();
      heldAt = progress?.();
      held.push(result);
      yield result;
      if (!result.isDone) return read();
      if (result.error !== undefined) throw result.error;
      result = attempt(read);
    }
    return result;
  } finally {
    for (const wait of held) wait.release();
  }
}

/**
 * Visits the positions `[from, to)` in order. If a visit has to wait, the following positions are read ahead.
 *
 * @param visit - returns false to stop after this position.
 * @param readAhead - adds what the visit of a position will read to the wait. Returns false once the wait is full.
 * @returns the first position that was not visited.
 */
export function readingEach(
  from: number,
  to: number,
  visit: (at: number) => boolean,
  readAhead: (wait: Wait, at: number) => boolean,
): Waits<number> {
  let at = from;
  const visitRest = (): number => {
    for (let shouldContinue = true; shouldContinue && at < to; at++) shouldContinue = visit(at);
    return at;
  };
  const addRest = (wait: Wait): void => {
    wait.isForList = true;
    const end = Math.min(to, at + aheadPositionsMax);
    for (let ahead = at; ahead < end && readAhead(wait, ahead);) ahead++;
  };
  return reading(
    () => withReadAhead(visitRest, addRest),
    () => at,
  );
}
