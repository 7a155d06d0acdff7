/** Determines whether this member is short of space, and logs the explanation while it rejects writes. */
import { AlarmType } from "../../alarm/alarm-store.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { SpaceShortage } from "../contract/space.ts";
import type { CompactableHistory } from "./compaction-rule.ts";
import type { RevisionHistory } from "./revision-history.ts";
import type { Headroom } from "./headroom.ts";
import { fitsCopy } from "./reclaim-rule.ts";
import { explainShortage } from "./shortage.ts";
import type { VolumeMonitor } from "./volume-monitor.ts";

const LOG_INTERVAL_MS = 60_000;

export interface ShortageMonitorParts {
  readonly config: MemberConfig;
  readonly state: Pick<MemberState, "alarms" | "backend" | "quota" | "store">;
  readonly headroom: Headroom;
  readonly volume: Pick<VolumeMonitor, "freeBytes">;
  readonly history: RevisionHistory;
  readonly compactable: () => CompactableHistory;
  readonly clock: Clock;
  readonly log: Logger;
  /** Log fields about the database and the shortage. */
  readonly describe: () => Record<string, unknown>;
}

export class ShortageMonitor {
  /** Writes rejected since the start. */
  rejected = 0;
  readonly #parts: ShortageMonitorParts;
  /** The cost of the write that was rejected last; 0 once such a write fits again. */
  #rejectedBytes = 0;
  #rejectedAtLog = 0;
  #loggedMs = -Infinity;
  #loggedCause: SpaceShortage["cause"] | undefined;

  constructor(parts: ShortageMonitorParts) {
    this.#parts = parts;
  }

  /** Undefined if a large ordinary write would be accepted. */
  current(): SpaceShortage | undefined {
    const { config, state, headroom, volume, history, compactable, clock } = this.#parts;
    const { alarms, backend, quota, store } = state;
    const { reclaims, disarms } = config.space;
    const costBytes = Math.max(this.#rejectedBytes, Math.min(config.maxRequestBytes, quota.reserveBytes / 4));
    const demand = { costBytes, writeClass: "ordinary" } as const;
    const obstacle = headroom.exceededLimit(demand);
    const isAlarmRaised = alarms.isRaised(AlarmType.NoSpace);
    if (obstacle === undefined && !isAlarmRaised) return undefined;
    const excessBytes = headroom.excessBytes(demand);
    const isScheduled = compactable() !== "none" && config.autoCompaction.mode !== "revision";
    return explainShortage({
      obstacle,
      isAlarmRaised,
      isFileAtQuota: headroom.isFileAtQuota(costBytes),
      hasSpaceForCopy: fitsCopy(volume.freeBytes, backend.sizeNeeded),
      reclaims,
      disarms,
      excessBytes,
      ...store.usage,
      usedBytes: backend.sizeNeeded,
      limitBytes: quota.limitBytes - quota.reserveBytes,
      revision: store.currentRevision,
      nowMs: clock.now(),
      compactionInMs: isScheduled ? history.msUntilCompactable(clock.monotonic(), excessBytes) : undefined,
    });
  }

  /** Logs once a minute, however many writes are rejected. */
  noteRejection(costBytes: number): void {
    this.rejected++;
    this.#rejectedBytes = costBytes;
    if (this.#parts.clock.monotonic() - this.#loggedMs >= LOG_INTERVAL_MS) this.#logRejections();
  }

  /** Call every second. Logs when the cause changes, as it does after a deletion, and when the shortage ends. */
  tick(): void {
    if (this.#rejectedBytes === 0) return;
    const cause = this.current()?.cause;
    if (cause === undefined) {
      if (this.#loggedCause !== undefined) this.#parts.log.info("the database has space again; writes are accepted");
      this.#rejectedBytes = 0;
      this.#loggedCause = undefined;
    } else if (cause !== this.#loggedCause) {
      this.#logRejections();
    }
  }

  #logRejections(): void {
    const { clock, log, describe } = this.#parts;
    const refused = this.rejected - this.#rejectedAtLog;
    log.warn("rejected writes: the database has no space left", { refused, ...describe() });
    this.#loggedMs = clock.monotonic();
    this.#loggedCause = this.current()?.cause;
    this.#rejectedAtLog = this.rejected;
  }
}
