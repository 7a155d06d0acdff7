/**
 * Raises this member's NOSPACE alarm through Raft, once, however many concurrent requests trigger it. Each full member
 * has its own alarm, and the cluster accepts writes again when the last is disarmed. A learner raises none: it keeps
 * applying entries beyond its quota.
 */
import { type AlarmStore, AlarmType } from "../../alarm/alarm-store.ts";
import type { Logger } from "../../platform/logger.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Consensus } from "../consensus/consensus.ts";
import { noCall } from "../contract/member.ts";

export interface SpaceAlarmParts {
  readonly memberId: bigint;
  readonly alarms: AlarmStore;
  readonly quotaBytes: number;
  readonly log: Logger;
  readonly consensus: Pick<Consensus, "propose">;
}

export class SpaceAlarm {
  readonly #parts: SpaceAlarmParts;
  #waiting: (() => void)[] | undefined;
  #hasWarnedAsLearner = false;

  constructor(parts: SpaceAlarmParts) {
    this.#parts = parts;
  }

  /**
   * Like {@link raise}, but a no-op if any member has raised the alarm. For applied entries, which every member sees.
   */
  raiseFirst(callback: () => void): void {
    if (this.#parts.alarms.isRaised(AlarmType.NoSpace)) callback();
    else this.raise(callback);
  }

  /** Logs once. */
  warnAsLearner(): void {
    if (this.#hasWarnedAsLearner) return;
    this.#hasWarnedAsLearner = true;
    const { log, quotaBytes } = this.#parts;
    log.warn("exceeded the backend quota; only a voter raises the alarm", { "quota-size-bytes": quotaBytes });
  }

  /** Calls back when the alarm is raised or the proposal fails; immediately if it is already raised. */
  raise(callback: () => void): void {
    const { memberId, alarms, quotaBytes, log, consensus } = this.#parts;
    if (alarms.isRaisedBy(memberId, AlarmType.NoSpace)) return callback();
    if (this.#waiting !== undefined) {
      this.#waiting.push(callback);
      return;
    }
    const waiting = [callback];
    this.#waiting = waiting;
    log.warn("message exceeded backend quota; raising alarm", { "quota-size-bytes": quotaBytes });
    const request = { action: AlarmAction.ACTIVATE, memberID: memberId, alarm: AlarmType.NoSpace };
    const settled = (): void => {
      this.#waiting = undefined;
      for (const waiter of waiting) waiter();
    };
    consensus.propose("alarm", AlarmRequest.encode(request).finish(), settled, noCall);
  }
}
