/** How members are reached: plain at http URLs, under TLS at https URLs. */
import type { Dial } from "../../http1/client.ts";
import type { Platform } from "../../platform/platform.ts";
import type { MemberConfig } from "../contract/config.ts";

/** Upstream's timeout. On a busy machine a handshake takes longer than detecting that a host is down. */
const handshakeTimeoutMs = 10_000;

/** @throws nothing itself; the dial rejects when an https URL is dialled and no TLS is set up. */
export function peerDial(
  { peerTls, peerServerName, peerLocalAddress: localAddress }: MemberConfig,
  { network }: Platform,
): Dial {
  return (url, address, timeoutMs) => {
    const isSecure = url.scheme === "https" || url.scheme === "unixs";
    if (!isSecure) return network.connect(address, { timeoutMs, localAddress, proxy: "http" });
    if (peerTls === undefined) return Promise.reject(new Error(`no TLS is set up to reach ${url.origin}`));
    const tls = { ...peerTls, serverName: peerServerName ?? url.hostname };
    return network.connect(address, { timeoutMs, handshakeTimeoutMs, tls, localAddress, proxy: "http" });
  };
}
