/** Formats dial errors as Go's `net` package does. */
import { messageOf } from "../base/errors.ts";
import { joinHostPort } from "../base/host-port.ts";
import type { Address } from "../platform/address.ts";
import { NetworkError } from "../platform/network.ts";

/** System error code → Go's message. */
const systemTexts: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  ENETUNREACH: "connect: network is unreachable",
  EHOSTUNREACH: "connect: no route to host",
  ENOENT: "connect: no such file or directory",
  EACCES: "connect: permission denied",
  ETIMEDOUT: "i/o timeout",
};

/** `dial tcp 127.0.0.1:2379: connect: connection refused`. */
export function dialText(address: Address, error: unknown): string {
  const target =
    "path" in address ? `dial unix ${address.path}` : `dial tcp ${joinHostPort(address.host, address.port)}`;
  if (error instanceof NetworkError) {
    // The error occurred before there was an address to dial.
    if (/^(lookup|address) |^missing address/.test(error.message)) return `dial tcp: ${error.message}`;
    return `${target}: ${systemTexts[error.code] ?? error.message}`;
  }
  return `${target}: ${messageOf(error)}`;
}
