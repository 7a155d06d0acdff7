/** Starts a member. If its files are corrupt, repairs them from its peers first. */
import type { AutoJoin } from "../auto-join/auto-join.ts";
import { messageOf } from "../base/errors.ts";
import { Client } from "../client/tools/client.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { repairSelf, resumeRejoin } from "../repair/self-repair.ts";
import { lockDataDir } from "../server/bootstrap/data-dir.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import { startLockedMember } from "../server/start-member.ts";
import type { DataDirLock } from "../server/bootstrap/data-dir-lock.ts";
import { disarmAfterRepair } from "./corrupt-alarm.ts";
import type { FlagValues } from "./settings/flags.ts";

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
    if (repaired.what === "database")
      disarmAfterRepair(member).catch((cause: unknown) => {
        if (!member.lifecycle.isStopping) log.warn("cannot check the alarm after the repair", { error: cause });
      });
    return member;
  }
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
