/** Parses the proxies' `--listen-addr` and formats listen errors. */
import { HostPortError, parsePort, splitHostPort } from "../../../base/host-port.ts";
import type { Address } from "../../../platform/address.ts";
import { NetworkError } from "../../../platform/network.ts";
import { listenErrorText } from "../../../embed/listeners/listeners.ts";

/** @throws {NetworkError} with Go's text for an invalid address. */
export function listenAddress(text: string): Address {
  try {
    const { host, port } = splitHostPort(text);
    return { host, port: parsePort(port) };
  } catch (cause) {
    if (!(cause instanceof HostPortError)) throw cause;
    throw new NetworkError("EINVAL", `listen tcp: ${cause.message}`, { cause });
  }
}

/** Go's error text for a failed listen. */
export function listenFailure(address: Address, error: unknown): string {
  return error instanceof NetworkError && error.code === "EINVAL" ? error.message : listenErrorText(address, error);
}
