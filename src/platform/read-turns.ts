/**
 * Limits how many lists wait for the disk at once. A thousand lists cannot all hold their read-ahead, and a list without
 * read-ahead waits once per row. So they queue, and a list in its turn waits once for all of its next rows.
 *
 * A turn lasts from the start of the reads to the step that uses them, so it never depends on a client. It also has a
 * deadline, after which the file needs no turns until the late reads have ended. A hung read therefore delays other lists only once.
 */
import type { Wait } from "../base/waits.ts";
import type { Clock } from "./clock.ts";

/** The deadline of a turn's reads. It is counted in ticks, so that a busy event loop does not make the reads seem hung. */
const tickMs = 10;
const ticksMax = 10;
/** A turn starts while the others of its group need at most this fraction of the memory for reads. */
const memoryFractionMax = 1 / 4;

interface Request {
  readonly wait: Wait;
  readonly resume: (endTurn?: () => void) => void;
}

interface Group {
  readonly queued: Set<Request>;
  turns: number;
  memoryFraction: number;
}

export class ReadTurns<Key> {
  readonly #clock: Clock;
  readonly #groups = new Map<Key, Group>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Like `Wait.begin`.
   *
   * @param key - waits queue only behind those with the same key.
   * @param resume - must call `endTurn` once the reader has run.
   */
  begin(key: Key, wait: Wait, resume: Request["resume"]): void {
    let group = this.#groups.get(key);
    if (group === undefined) this.#groups.set(key, (group = { queued: new Set(), turns: 0, memoryFraction: 0 }));
    group.queued.add({ wait, resume });
    this.#startQueued(key, group);
  }

  #startQueued(key: Key, group: Group): void {
    for (const request of group.queued) {
      const needsTurn = request.wait.turnFraction() > 0;
      if (needsTurn && group.memoryFraction > memoryFractionMax) return;
      group.queued.delete(request);
      if (needsTurn) this.#startTurn(key, group, request);
      else request.wait.begin(request.resume);
    }
    if (group.turns === 0) this.#groups.delete(key);
  }

  #startTurn(key: Key, group: Group, { wait, resume }: Request): void {
    const fraction = wait.turnFraction();
    let hasEnded = false;
    const endTurn = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      group.turns--;
      group.memoryFraction -= fraction;
      this.#startQueued(key, group);
    };
    let ticks = 0;
    const deadline = this.#clock.setTicker(() => {
      // A cancelled reader is never resumed.
      if (++ticks < ticksMax && !wait.isReleased) return;
      deadline.cancel();
      wait.expire?.();
      endTurn();
    }, tickMs);
    group.turns++;
    group.memoryFraction += fraction;
    wait.hasTurn = true;
    wait.begin(() => {
      deadline.cancel();
      resume(endTurn);
    });
  }
}
