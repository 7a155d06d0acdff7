/** How a member that repairs itself reacts to the CORRUPT alarm, and disarms it afterwards. */
import { AlarmType } from "../alarm/alarm-store.ts";
import { Backoff } from "../base/backoff.ts";
import { CorruptionError } from "../base/corruption.ts";
import { asError } from "../base/errors.ts";
import { formatId } from "../membership/member.ts";
import { type Member, noCall, type ProposalCallback } from "../server/contract/member.ts";
import { DifferentDataError } from "../server/contract/start-error.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../wire/gen/etcdserverpb/rpc.ts";

/** Interval between alarm checks. */
const alarmCheckMs = 2_000;
/** Each comparison scans every database. */
const retryMs = { first: alarmCheckMs, max: 300_000 };
/** The member ID of an alarm that was raised without a majority. */
const unidentified = 0n;

/**
 * With `--quorate-repair`, reacts to a CORRUPT alarm for any member. If a majority disagrees with this member, it must
 * restart, which repairs it. An alarm that is already active counts too: it may have been raised after the startup check.
 * Without a majority the comparison is repeated, immediately if a voter connects or the membership changes.
 */
export function monitorCorruptAlarm(member: Member, onOutvoted: (error: Error) => void): void {
  const { alarms, memberId, lifecycle, platform, membership } = member;
  const log = platform.log.withCaller("embed/corrupt-alarm.ts");
  const backoff = new Backoff(retryMs);
  let dueMs = 0;
  let voters: string | undefined;
  const connections = (): string =>
    membership
      .voters()
      .map(({ id }) => member.isConnectedTo(id))
      .join();
  const check = async (): Promise<void> => {
    const isRaised = alarms.isRaised(AlarmType.Corrupt);
    const current = isRaised ? connections() : undefined;
    if (current !== voters && (!isRaised || dueMs < Infinity)) {
      backoff.reset();
      dueMs = 0;
    }
    voters = current;
    if (isRaised && platform.clock.monotonic() >= dueMs) {
      try {
        const standing = await member.compareWithVoters();
        if (lifecycle.isStopping) return;
        const message = `the data of ${formatId(memberId)} differs from that of a majority`;
        if (standing === "outvoted") return onOutvoted(new DifferentDataError(message, true));
        if (standing === "confirmed" || standing === "unanimous") dueMs = Infinity;
      } catch (error) {
        if (error instanceof CorruptionError && !lifecycle.isStopping) return onOutvoted(error);
        log.warn("cannot compare this member's data with its peers; retrying", { error: asError(error) });
      }
      dueMs = Math.max(dueMs, platform.clock.monotonic() + backoff.nextMs());
    }
    lifecycle.after(alarmCheckMs, () => void check());
  };
  void check();
}

/** Startup has verified the repaired database. An alarm that names no member is disarmed only if all voters now agree. */
export async function disarmAfterRepair(member: Member): Promise<void> {
  const { alarms, memberId } = member;
  await member.whenReady();
  if (alarms.isRaisedBy(memberId, AlarmType.Corrupt)) disarm(member, memberId);
  if (alarms.isRaisedBy(unidentified, AlarmType.Corrupt) && (await member.compareWithVoters()) === "unanimous")
    disarm(member, unidentified);
}

function disarm(member: Member, memberID: bigint): void {
  const log = member.platform.log.withCaller("embed/corrupt-alarm.ts");
  const request = { action: AlarmAction.DEACTIVATE, memberID, alarm: AlarmType.Corrupt };
  const settled: ProposalCallback = (error) => {
    const fields = { "member-id": formatId(memberID), alarm: "CORRUPT" };
    if (error === undefined) log.info("disarmed the alarm of this member, whose data is consistent again", fields);
    else
      log.warn("this member's data is repaired, but its alarm is still active; run `quorate disarm`", {
        ...fields,
        command: `quorate disarm CORRUPT --member=${formatId(memberID)}`,
        error,
      });
  };
  member.propose("alarm", AlarmRequest.encode(request).finish(), settled, noCall);
}
