/** How the ports of the proxies' `--listen-addr` are opened. */
import { HostPortError, parsePort, splitHostPort } from "../../../base/host-port.ts";
import type { Address } from "../../../platform/address.ts";
import { NetworkError } from "../../../platform/network.ts";
import { listenErrorText } from "../../../embed/listeners/listeners.ts";

/** What to listen at. @throws {NetworkError} with Go's text for what is no address. */
export function listenAddress(text: string): Address {
  try {
    const { host, port } = splitHostPort(text);
    return { host, port: parsePort(port) };
  } catch (cause) {
    if (!(cause instanceof HostPortError)) throw cause;
    throw new NetworkError("EINVAL", `listen tcp: ${cause.message}`, { cause });
  }
}

/** Go's text for a port that cannot be had. */
export function listenFailure(address: Address, error: unknown): string {
  return error instanceof NetworkError && error.code === "EINVAL" ? error.message : listenErrorText(address, error);
}
