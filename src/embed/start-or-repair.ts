/** Starts a member. If its files are corrupt, repairs them from its peers first. */
import { AlarmType } from "../alarm/alarm-store.ts";
import type { AutoJoin } from "../auto-join/auto-join.ts";
import { CorruptionError } from "../base/corruption.ts";
import { asError, messageOf } from "../base/errors.ts";
import { Client } from "../client/tools/client.ts";
import { formatId } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { repairSelf, resumeRejoin } from "../repair/self-repair.ts";
import { lockDataDir } from "../server/bootstrap/data-dir.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import { DifferentDataError } from "../server/contract/start-error.ts";
import { startLockedMember } from "../server/start-member.ts";
import type { DataDirLock } from "../server/bootstrap/data-dir-lock.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../wire/gen/etcdserverpb/rpc.ts";
import type { FlagValues } from "./settings/flags.ts";

/** Interval between alarm checks. */
const alarmCheckMs = 2_000;

const limits = { dialTimeoutMs: 2_000, keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };

/** @throws the original error of `startMember` if the member cannot be repaired. */
export async function startOrRepair(
  config: MemberConfig,
  values: FlagValues,
  platform: Platform,
  autoJoin?: AutoJoin,
): Promise<Member> {
  const lock = await lockDataDir(config, platform);
  const start = (chosen: MemberConfig): Promise<Member> =>
    startOrRepairLocked(chosen, values, platform, { lock, autoJoin });
  try {
    return await (autoJoin?.start(start) ?? start(config));
  } catch (error) {
    lock.release();
    throw error;
  }
}

async function startOrRepairLocked(
  config: MemberConfig,
  values: FlagValues,
  platform: Platform,
  { lock, autoJoin }: { readonly lock: DataDirLock; readonly autoJoin: AutoJoin | undefined },
): Promise<Member> {
  const log = platform.log.withCaller("embed/start-or-repair.ts");
  const peerUrls = otherPeerUrls(config, values);
  const connect = connector(values, platform, log);
  const repair = { config, platform, log, peerUrls, connect, mayRejoin: values["quorate-repair"] };
  try {
    // Auto-join has already dealt with an empty or removed member.
    return await startLockedMember(autoJoin === undefined ? await resumeRejoin(repair) : config, platform, lock);
  } catch (error) {
    if (config.forceNewCluster) throw error;
    const repaired = await repairSelf(repair, error);
    if (repaired === undefined) throw error;
    if (repaired.what === "membership") autoJoin?.noteAdmitted();
    const member = await startLockedMember(repaired.config, platform, lock);
    const action = repaired.what === "database" ? "Replaced its database with a peer's" : "Rejoined as a learner";
    member.events.record({ kind: "repair", level: "problem", summary: `${action}, because: ${messageOf(error)}` });
    // A member that stops before it is ready has nothing to disarm.
    if (repaired.what === "database")
      member.whenReady().then(
        () => disarm(member, log),
        () => undefined,
      );
    return member;
  }
}

/**
 * With `--quorate-repair`, reacts to a CORRUPT alarm for any member. If a majority disagrees with this member, it must
 * restart, which repairs it. An alarm that is already active counts too: it may have been raised after the startup check.
 */
export function monitorCorruptAlarm(member: Member, onOutvoted: (error: Error) => void): void {
  const { alarms, memberId, lifecycle, platform } = member;
  const log = platform.log.withCaller("embed/start-or-repair.ts");
  let isHandled = false;
  const check = async (): Promise<void> => {
    if (!alarms.isRaised(AlarmType.Corrupt)) isHandled = false;
    else if (!isHandled) {
      try {
        const isOutvoted = await member.isOutvoted();
        isHandled = true;
        if (lifecycle.isStopping) return;
        if (isOutvoted) return onOutvoted(differentDataError(memberId));
      } catch (error) {
        if (error instanceof CorruptionError && !lifecycle.isStopping) return onOutvoted(error);
        log.warn("cannot compare this member's data with its peers; retrying", { error: asError(error) });
      }
    }
    lifecycle.after(alarmCheckMs, () => void check());
  };
  void check();
}

function differentDataError(memberId: bigint): Error {
  return new DifferentDataError(`the data of ${formatId(memberId)} differs from that of a majority`, true);
}

function otherPeerUrls({ initialCluster, name, initialAdvertisePeerUrls }: MemberConfig, values: FlagValues): string[] {
  const known = initialCluster.filter((member) => member.name !== name).flatMap(({ peerUrls }) => peerUrls);
  return [...new Set([...values.join, ...known])].filter((url) => !initialAdvertisePeerUrls.includes(url));
}

/** Dials peers' client ports with this member's client-side certificate, assuming that all members use the same CA. */
export function connector(values: FlagValues, { network, clock, random }: Platform, log: Logger) {
  const file = (name: "client-cert-file" | "client-key-file" | "cert-file" | "key-file" | "trusted-ca-file") =>
    values[name] === "" ? undefined : values[name];
  const security = {
    certFile: file("client-cert-file") ?? file("cert-file"),
    keyFile: file("client-key-file") ?? file("key-file"),
    caFile: file("trusted-ca-file"),
    verifiesServer: !values["auto-tls"],
  };
  return (endpoints: readonly string[]): Promise<Client> => {
    const isSecure = endpoints.some((endpoint) => endpoint.startsWith("https:"));
    const options = { network, clock, random, log, endpoints, ...limits, failoverTimeoutMs: 5_000 };
    return Promise.resolve(new Client(isSecure ? { ...options, security } : options));
  };
}

/** Disarms this member's CORRUPT alarm. Startup has verified the repaired database. */
function disarm(member: Member, log: Logger): void {
  const { alarms, memberId } = member;
  if (!alarms.isRaisedBy(memberId, AlarmType.Corrupt)) return;
  const request = { action: AlarmAction.DEACTIVATE, memberID: memberId, alarm: AlarmType.Corrupt };
  member.propose("alarm", AlarmRequest.encode(request).finish(), (error) => {
    const fields = { "member-id": formatId(memberId), alarm: "CORRUPT" };
    if (error === undefined) log.info("disarmed the alarm of this member, whose data is consistent again", fields);
    else
      log.warn("this member's data is repaired, but its alarm is still active; run `quorate disarm`", {
        ...fields,
        command: `quorate disarm CORRUPT --member=${formatId(memberId)}`,
        error,
      });
  });
}
