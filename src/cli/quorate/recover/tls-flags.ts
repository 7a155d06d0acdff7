/** The TLS flags and other cluster settings for the printed start commands. */
import { existsSync, readdirSync } from "node:fs";
import { messageOf } from "../../../base/errors.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { readLaunchFlags } from "../../../tools/recovery/launch/launch-file.ts";
import type { Files } from "../../../tools/recovery/launch/launch.ts";
import { clusterSettings } from "../../../embed/settings/cluster-flags.ts";
import { type FlagName, flagNames, flags, formerNames } from "../../../embed/settings/flags.ts";
import { readUserText } from "../../../platform/node/user-file.ts";

const currentFlags = flagNames.filter((name) => flags[name].section === "Security");
/** A name of etcd 3.5 is printed as it was given, because that version knows no other. */
const tlsFlags = [
  ...currentFlags,
  ...formerNames.flatMap(([former, name]) => (currentFlags.includes(name) ? former : [])),
];

/**
 * `--name=value` for each TLS flag in the file, and each of the cluster settings in `otherNames`.
 *
 * @throws {Error} when its TLS flags cannot be read, or it has none of these settings.
 */
export function readTlsFlags(
  path: string,
  onWarning: (message: string) => void,
  otherNames: readonly FlagName[] = [],
): readonly string[] {
  // A file is parsed repeatedly, and may be a pipe.
  const texts = new Map<string, string | undefined>();
  const read: Files["read"] = (file, isOptional) => {
    if (!isOptional || existsSync(file)) return readUserText(file);
    onWarning(
      terminalText(`${path} names the optional file ${file}, which is not here; its TLS settings, if any, are missing`),
    );
    return undefined;
  };
  const files: Files = {
    read: (file, isOptional) => (texts.has(file) ? texts : texts.set(file, read(file, isOptional))).get(file),
    list: (directory) => (existsSync(directory) ? readdirSync(directory) : []),
  };
  const { given, doubts } = readLaunchFlags(path, tlsFlags, files);
  for (const doubt of doubts)
    onWarning(
      terminalText(`THE TLS FLAGS MAY BE INCOMPLETE, for example without --client-cert-auth. ${path}: ${doubt}`),
    );
  const found = tlsFlags.filter((name) => given.has(name)).map((name) => `--${name}=${String(given.get(name))}`);
  // Each is read separately, because one unknown value must neither prevent the recovery nor hide the other values.
  for (const name of otherNames.filter((each) => !tlsFlags.includes(each))) {
    try {
      const value = readLaunchFlags(path, [...tlsFlags, name], files).given.get(name);
      if (value !== undefined) found.push(...clusterSettings(new Map([[name, value]])).flags);
    } catch (error) {
      onWarning(terminalText(`the start commands lack --${name}: ${messageOf(error)}`));
    }
  }
  if (found.length > 0) return found;
  throw new Error(`${path} sets no certificates: specify the file that the member is started with`);
}

/** Whether no file was read, or it has only other settings. */
export function isTlsUnknown(given: readonly string[] | undefined): boolean {
  const isTls = (flag: string): boolean => tlsFlags.some((name) => flag.startsWith(`--${name}=`));
  return given === undefined || (given.length > 0 && !given.some(isTls));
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
