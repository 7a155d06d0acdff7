/** Returns this member's free pages to the file system, concurrently with traffic. */
import { InvariantError } from "../../base/assert.ts";
import { formatDuration } from "../../base/duration.ts";
import { humanSize } from "../../base/human-size.ts";
import type { ReclaimState } from "../../peer/space-handler.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { EventLog } from "../contract/event-log.ts";
import { cheaperMethod, fitsCopy, type LastReclamation, shouldReclaim, WORTHWHILE_SHARE } from "./reclaim-rule.ts";
import type { VolumeMonitor } from "./volume-monitor.ts";

/** Free space that stays in the file, so that it does not grow again immediately: 5% of the data in use. */
const SPARE_SHARE = 0.05;

export interface ReclaimerParts {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Logger;
  readonly events: EventLog;
  readonly volume: Pick<VolumeMonitor, "freeBytes">;
  /** The quota without the reserve: no spare space is kept beyond it. */
  readonly limitBytes: number;
  readonly isEnabled: boolean;
  /** @see ReclaimNeed.isBlocking */
  readonly isBlocking: () => boolean;
}

export class Reclaimer {
  reclaimedBytes = 0;
  readonly #parts: ReclaimerParts;
  #last: LastReclamation | undefined;
  #isStuck = false;
  #isRunning = false;
  #isStopped = false;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
  }

  /** @param limit - the maximum file size. @param isAlarmRaised - whether any member has raised NOSPACE. */
  state(limit: number, isAlarmRaised: boolean): ReclaimState {
    const { backend, clock, isEnabled } = this.#parts;
    if (this.#isRunning || backend.isDefragmenting) return "running";
    const { size, sizeNeeded: inUse } = backend;
    const need = {
      nowMs: clock.monotonic(),
      size,
      inUse,
      limit,
      isAlarmRaised,
      isBlocking: this.#parts.isBlocking(),
      last: this.#last,
    };
    return isEnabled && shouldReclaim(need) ? "wanted" : "none";
  }

  /** Reclaiming stops after its current step. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves when reclaiming has ended. A disk error is logged, not thrown. */
  async run(isAlarmRaised: boolean): Promise<void> {
    const { backend, clock, log, volume } = this.#parts;
    if (this.#isRunning || this.#isStopped) return;
    this.#isRunning = true;
    const startedMs = clock.monotonic();
    const { size } = backend;
    const { bytesToMove, bytesToCopy } = backend.planShrink(this.#spareBytes);
    const hasSpaceForCopy = fitsCopy(volume.freeBytes, bytesToCopy);
    let method = cheaperMethod({ isAlarmRaised, isStuck: this.#isStuck, hasSpaceForCopy, bytesToMove, bytesToCopy });
    let failures = 0;
    try {
      if (method === "move") this.#isStuck = !(await this.#movePages());
      // While writes are rejected, the copy does not wait for the next round.
      if (this.#isStuck && hasSpaceForCopy && !this.#isStopped && this.#parts.isBlocking()) method = "copy";
      if (method === "copy") {
        await backend.defragment();
        this.#isStuck = false;
      }
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      failures = (this.#last?.failures ?? 0) + 1;
      log.warn("failed to return free pages to the file system", { way: method, error });
    }
    this.#isRunning = false;
    const endedMs = clock.monotonic();
    const tookMs = endedMs - startedMs;
    this.#last = { method, endedMs, tookMs, failures };
    const reclaimed = Math.max(0, size - backend.size);
    if (reclaimed === 0) return;
    this.reclaimedBytes += reclaimed;
    const summary = `Returned ${humanSize(reclaimed)} of free pages to the file system`;
    this.#parts.events.record({ kind: "compaction", level: "routine", summary });
    log.info("returned free pages to the file system", {
      way: method,
      given: humanSize(reclaimed),
      "current-db-size": humanSize(backend.size),
      took: formatDuration(tookMs),
    });
  }

  /** Runs until no page can be freed or a reader pins the end of the file. @returns false if a value cannot be moved. */
  async #movePages(): Promise<boolean> {
    const { backend } = this.#parts;
    let state = "more";
    while (state === "more" && !this.#isStopped) ({ state } = await backend.shrink({ spareBytes: this.#spareBytes }));
    if (state === "over" && this.#parts.isBlocking()) return false;
    return state !== "over" || backend.planShrink(this.#spareBytes).bytesReclaimed < backend.size * WORTHWHILE_SHARE;
  }

  get #spareBytes(): number {
    const { backend, limitBytes } = this.#parts;
    return Math.ceil(Math.max(0, Math.min(backend.sizeNeeded * SPARE_SHARE, limitBytes - backend.sizeNeeded)));
  }
}
