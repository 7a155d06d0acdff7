/** Dials peers: in plaintext for http URLs, with TLS for https URLs. */
import { addressOf } from "../../http1/client.ts";
import type { Dial } from "../../http1/client.ts";
import { peerUrlOf } from "../../peer/url-picker.ts";
import { NetworkError } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { MemberConfig } from "../contract/config.ts";

/** Upstream's timeout. On a busy machine a handshake takes longer than detecting that a host is down. */
const handshakeTimeoutMs = 10_000;

/**
 * The returned function rejects for an https URL if peer TLS is not configured.
 *
 * @param ip - the address to dial, in place of a lookup of the URL's host.
 */
export function peerDial(
  { peerTls, peerServerName, peerLocalAddress: localAddress }: MemberConfig,
  { network }: Platform,
  alpn?: readonly string[],
  ip?: string,
): Dial {
  return (url, address, timeoutMs) => {
    const isSecure = url.scheme === "https" || url.scheme === "unixs";
    if (!isSecure) return network.connect(address, { timeoutMs, localAddress, ip, proxy: "http" });
    if (peerTls === undefined) return Promise.reject(new Error(`no TLS is set up to reach ${url.origin}`));
    const tls = { ...peerTls, alpn: alpn ?? peerTls.alpn, serverName: peerServerName ?? url.hostname };
    return network.connect(address, { timeoutMs, handshakeTimeoutMs, tls, localAddress, ip, proxy: "http" });
  };
}

/** Whether no process listens at any of the URLs. A timeout, a reset or a failed handshake does not show that. */
export async function refusesConnections(
  config: MemberConfig,
  platform: Platform,
  urls: readonly string[],
): Promise<boolean> {
  const dial = peerDial(config, platform);
  const refuses = async (text: string): Promise<boolean> => {
    try {
      const url = peerUrlOf(text);
      (await dial(url, addressOf(url), config.electionTimeoutMs)).destroy();
      return false;
    } catch (error) {
      return error instanceof NetworkError && error.code === "ECONNREFUSED";
    }
  };
  return urls.length > 0 && (await Promise.all(urls.map(refuses))).every(Boolean);
}
