/** Clients for the peer ports, with this member's TLS settings, local address and dial timeout. */
import { PeerClient, type PeerClientOptions } from "../../peer/client.ts";
import type { Platform } from "../../platform/platform.ts";
import type { MemberConfig } from "../contract/config.ts";
import { peerDial } from "./peer-dial.ts";
import { peerDialTimeoutMs } from "./peers.ts";

/** The caller closes it. */
export function createPeerClient(config: MemberConfig, platform: Platform): PeerClient {
  return new PeerClient(peerClientOptions(config, platform));
}

/** @param ip - the address to dial, in place of a lookup of the URL's host. */
export function peerClientOptions(config: MemberConfig, platform: Platform, ip?: string): PeerClientOptions {
  return { platform, dialTimeoutMs: peerDialTimeoutMs(config), dial: peerDial(config, platform, undefined, ip) };
}
