/**
 * `--feature-gates=SetMemberLocalAddr=true`: the source address for connections to peers, so that a member with several
 * addresses uses the one that it advertises and that its certificate covers.
 *
 * @see etcd server/embed/config.go, `InferLocalAddr`
 */
import { BlockList, isIP } from "node:net";
import { Url } from "../../base/url.ts";
import type { Logger } from "../../platform/logger.ts";
import type { FlagValues } from "../settings/flags.ts";

/** Addresses that peers cannot use to reach this machine. */
const unsuitable = new BlockList();
unsuitable.addSubnet("127.0.0.0", 8);
unsuitable.addAddress("0.0.0.0");
unsuitable.addAddress("::1", "ipv6");
unsuitable.addAddress("::", "ipv6");

/** The first IP address among the advertised peer URLs; undefined, with a warning, when there is none. */
export function peerLocalAddressOf(
  { "initial-advertise-peer-urls": urls }: Pick<FlagValues, "initial-advertise-peer-urls">,
  log: Logger,
): string | undefined {
  const fields = { "advertise-peer-urls": urls };
  log.info("searching for a suitable member local address in AdvertisePeerURLs", fields);
  for (const url of urls) {
    const host = Url.parse(url).hostname;
    const version = isIP(host);
    if (version === 0 || unsuitable.check(host, version === 4 ? "ipv4" : "ipv6")) continue;
    log.info("setting member local address", { LocalAddr: host });
    return host;
  }
  log.warn("unable to set a member local address due to lack of suitable local addresses", fields);
  return undefined;
}
