/**
 * `--quorate-auto-join-dns-name`: finds members that `--initial-cluster` omits, before a bootstrap. Their dials cannot be
 * relied on for that, because they may still go to this member's previous address.
 */
import { messageOf } from "../base/errors.ts";
import { normalizeAddress } from "../base/ip.ts";
import { peerUrlOf } from "../peer/url-picker.ts";
import type { Platform } from "../platform/platform.ts";
import { peerClientOptions } from "../server/cluster/peer-client.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import { JoinClient } from "./protocol.ts";
import { survey } from "./survey.ts";
import { JoinBlockedError } from "./join-blocked.ts";

export interface DnsCheck {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly dnsName: string;
  /** This process's ID in its status response. */
  readonly processId: string;
}

/**
 * Requires that every address of the name belongs to a listed member, and that one leads to this process. The second
 * condition rejects a cached response that is older than this member's address.
 *
 * @throws {JoinBlockedError}
 */
export async function requireOnlyListedAddresses(check: DnsCheck): Promise<void> {
  const { config, platform, dnsName } = check;
  const hostOf = (url: string): string => peerUrlOf(url).hostname;
  const listedHosts = config.initialCluster.flatMap(({ peerUrls }) => peerUrls.map(hostOf));
  const hosts = [...new Set([dnsName, ...listedHosts])];
  const addressesOf = new Map(
    await Promise.all(hosts.map(async (host) => [host, await lookup(platform, host)] as const)),
  );
  const found = addressesOf.get(dnsName) ?? [];
  const listed = new Set(listedHosts.flatMap((host) => addressesOf.get(host) ?? []));
  const unlisted = found.filter((address) => !listed.has(address));
  if (unlisted.length > 0) {
    throw new JoinBlockedError(
      `${dnsName} resolves to ${unlisted.join(", ")}, where a member that is not in --initial-cluster may have data`,
      "a cached address expires, and a cluster with a quorum admits this member. Otherwise add those members to " +
        "--initial-cluster and restart the empty members",
    );
  }
  for (const url of config.initialAdvertisePeerUrls) {
    for (const address of found.filter((each) => addressesOf.get(hostOf(url))?.includes(each))) {
      if (await leadsToThisProcess(check, url, address)) return;
    }
  }
  throw new JoinBlockedError(
    `no address of ${dnsName} leads to this member`,
    "wait until cached DNS records have expired, or correct --quorate-auto-join-dns-name",
  );
}

/** Sorted, so that the reason to wait stays the same when the server rotates its records. */
async function lookup({ resolver }: Platform, host: string): Promise<string[]> {
  try {
    return (await resolver.lookupAddresses(host)).map(normalizeAddress).sort();
  } catch (error) {
    throw new JoinBlockedError(
      `cannot check for members that are not in --initial-cluster: ${messageOf(error)}`,
      "--quorate-auto-join-dns-name and every listed member must resolve, also while the members are not ready",
    );
  }
}

/** Dials the given address, because another lookup could return a newer one. */
async function leadsToThisProcess(
  { config, platform, processId }: DnsCheck,
  url: string,
  ip: string,
): Promise<boolean> {
  const client = new JoinClient(peerClientOptions(config, platform, ip));
  const [peer] = await survey(client, [url]);
  client.close();
  return peer.kind === "waiting" && peer.status.processId === processId;
}
