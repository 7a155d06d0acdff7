/** Dials peers: in plaintext for http URLs, with TLS for https URLs. */
import type { Dial } from "../../http1/client.ts";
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
