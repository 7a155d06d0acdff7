/** The `--listen` flag of the commands that serve HTTP. */
import { splitHostPort } from "../../base/host-port.ts";
import { badArguments } from "../shared/failure.ts";

/** @throws {CommandFailure} */
export function parseListenAddress(address: string): { host: string; port: number } {
  const invalid = badArguments(`--listen must be HOST:PORT, not ${JSON.stringify(address)}`);
  let host, port;
  try {
    ({ host, port } = splitHostPort(address));
  } catch {
    throw invalid;
  }
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535) throw invalid;
  // The resolver could map "localhost" to any address.
  return { host: host === "localhost" ? "127.0.0.1" : host || "0.0.0.0", port: Number(port) };
}
