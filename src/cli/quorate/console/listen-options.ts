/** Parses the console's listen flags. */
import { messageOf } from "../../../base/errors.ts";
import { isLoopback } from "../../../tools/console/server/guards.ts";
import type { ListenOptions } from "../../../tools/console/server/http-server.ts";
import { readKeyPair } from "../../../platform/node/certificate-files.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { parseListenAddress } from "../listen-address.ts";

/** @throws {CommandFailure} */
export function listenOptions(flags: FlagSet): ListenOptions {
  const { host, port } = parseListenAddress(flags.text("listen"));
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
