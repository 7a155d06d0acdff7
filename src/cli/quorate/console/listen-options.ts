/** Parses the console's listen flags. */
import { messageOf } from "../../../base/errors.ts";
import { splitHostPort } from "../../../base/host-port.ts";
import { isLoopback } from "../../../tools/console/server/guards.ts";
import type { ListenOptions } from "../../../tools/console/server/http-server.ts";
import { readKeyPair } from "../../../platform/node/certificate-files.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";

/** @throws {CommandFailure} */
export function listenOptions(flags: FlagSet): ListenOptions {
  const { host, port } = parseAddress(flags.text("listen"));
  const [certFile, keyFile] = [flags.text("listen-cert"), flags.text("listen-key")];
  if ((certFile === "") !== (keyFile === "")) throw badArguments("--listen-cert and --listen-key require each other");
  if (certFile === "") {
    if (isLoopback(host)) return { host, port, tls: undefined };
    throw badArguments(`${host} is not a loopback address, so the console requires --listen-cert and --listen-key`);
  }
  try {
    const { cert, key } = readKeyPair(certFile, keyFile);
    return { host, port, tls: { cert, key } };
  } catch (error) {
    throw badArguments(`cannot use --listen-cert and --listen-key: ${messageOf(error)}`);
  }
}

function parseAddress(address: string): { host: string; port: number } {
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
