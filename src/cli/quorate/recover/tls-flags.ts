/** The TLS flags for the printed start commands. */
import { existsSync, readdirSync } from "node:fs";
import { terminalText } from "../../../base/terminal-text.ts";
import { readLaunchFlags } from "../../../tools/recovery/launch/launch-file.ts";
import { flagNames, flags, formerNames } from "../../../embed/settings/flags.ts";
import { readUserText } from "../../../platform/node/user-file.ts";

const currentFlags = flagNames.filter((name) => flags[name].section === "Security");
/** A name of etcd 3.5 is printed as it was given, because that version knows no other. */
const tlsFlags = [
  ...currentFlags,
  ...formerNames.flatMap(([former, name]) => (currentFlags.includes(name) ? former : [])),
];

/** `--name=value` for each TLS flag that the file sets. @throws {Error} when it cannot be read, or sets none. */
export function readTlsFlags(path: string, onWarning: (message: string) => void): readonly string[] {
  const { given, doubts } = readLaunchFlags(path, tlsFlags, {
    read(file, isOptional) {
      if (!isOptional || existsSync(file)) return readUserText(file);
      onWarning(
        terminalText(
          `${path} names the optional file ${file}, which is not here; its TLS settings, if any, are missing`,
        ),
      );
      return undefined;
    },
    list: (directory) => (existsSync(directory) ? readdirSync(directory) : []),
  });
  for (const doubt of doubts)
    onWarning(
      terminalText(`THE TLS FLAGS MAY BE INCOMPLETE, for example without --client-cert-auth. ${path}: ${doubt}`),
    );
  const found = tlsFlags.filter((name) => given.has(name)).map((name) => `--${name}=${String(given.get(name))}`);
  if (found.length > 0) return found;
  throw new Error(`${path} sets no certificates: specify the file that the member is started with`);
}

const clientPlaceholders = [
  "--cert-file=SERVER_CERT",
  "--key-file=SERVER_KEY",
  "--trusted-ca-file=CLIENT_CA",
  "--client-cert-auth",
];

const peerPlaceholders = [
  "--peer-cert-file=PEER_CERT",
  "--peer-key-file=PEER_KEY",
  "--peer-trusted-ca-file=PEER_CA",
  "--peer-client-cert-auth",
];

/** Placeholders for unknown TLS flags. A member does not start with them, and they show what is missing. */
export function tlsPlaceholders(isSecure: { readonly peer: boolean; readonly client: boolean }): string[] {
  return [...(isSecure.client ? clientPlaceholders : []), ...(isSecure.peer ? peerPlaceholders : [])];
}
