/** The commands that the operator runs on each machine after a recovery. */
import { isIP } from "node:net";
import { join } from "node:path";
import { printableText } from "../../../base/printable-text.ts";
import { Url } from "../../../base/url.ts";
import { previousWalName, previousMemberName, type NewMember, type Plan } from "../../../tools/recovery/plan.ts";
import { defaultSshOptions } from "../../../tools/recovery/ssh-options.ts";
import { formatSshFlags } from "./ssh-flags.ts";
import { formatRemotePath } from "../../../tools/recovery/remote-path.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { RemoteLocation } from "../../../tools/recovery/source.ts";
import { isTlsUnknown, tlsPlaceholders } from "./tls-flags.ts";

/** Assumed when a machine's data directory is unknown. */
const defaultDataDir = "/var/lib/etcd";

export interface NextCommands {
  readonly name: string;
  /** Copies the directory to its machine; undefined for a member that was recovered in place. */
  readonly copy: string | undefined;
  readonly start: string;
}

/** @param tlsFlags - the old members' TLS flags and other settings; undefined if they are unknown. */
export function nextCommands(plan: Plan, tlsFlags: readonly string[] | undefined): readonly NextCommands[] {
  return plan.members.map((member) => {
    const { name, dataDir, isInPlace } = member;
    const location = locationOf(member, plan);
    return {
      name,
      copy: isInPlace ? undefined : copyCommand(dataDir, location),
      start: startCommand(member, location, tlsFlags),
    };
  });
}

function locationOf({ peerUrls, dataDir, walDir, home, isInPlace }: NewMember, { members }: Plan): RemoteLocation {
  if (home !== undefined) return home;
  const host = Url.parse(peerUrls[0]).hostname;
  if (isInPlace) return { host, reach: defaultSshOptions, dataDir, walDir };
  // Assume that the machines of one cluster have the same paths and SSH options.
  const homes = members.flatMap((member) => member.home ?? []);
  const known = [...homes, ...members.filter((member) => member.isInPlace)];
  const template = new Set(known.map((location) => location.dataDir)).size === 1 ? known[0] : undefined;
  const [user] = /^.*@/.exec(homes.at(0)?.host ?? "") ?? [""];
  return {
    host: user + host,
    reach: homes.at(0)?.reach ?? defaultSshOptions,
    dataDir: template?.dataDir ?? defaultDataDir,
    walDir: template?.walDir,
  };
}

function copyCommand(from: string, { host, reach, dataDir, walDir }: RemoteLocation): string {
  const words = ["quorate", "recover", "send", from, formatRemotePath({ host, path: dataDir })];
  if (walDir !== undefined) words.push(`--wal-dir=${walDir}`);
  return [...words.map(shellQuote), ...formatSshFlags(reach)].join(" ");
}

function startCommand(
  { name, peerUrls, clientUrls }: NewMember,
  { dataDir, walDir }: RemoteLocation,
  tlsFlags: readonly string[] | undefined,
): string {
  const flags = [`--name=${name}`, `--data-dir=${dataDir}`, ...(walDir === undefined ? [] : [`--wal-dir=${walDir}`])];
  flags.push(
    `--listen-peer-urls=${peerUrls.map(listenUrl).join(",")}`,
    `--initial-advertise-peer-urls=${peerUrls.join(",")}`,
  );
  if (clientUrls.length > 0) {
    flags.push(
      `--listen-client-urls=${clientUrls.map(listenUrl).join(",")}`,
      `--advertise-client-urls=${clientUrls.join(",")}`,
    );
  }
  if (isTlsUnknown(tlsFlags))
    flags.push(...tlsPlaceholders({ peer: isSecure(peerUrls), client: isSecure(clientUrls) }));
  flags.push(...(tlsFlags ?? []));
  return `etcd ${flags.map(shellQuote).join(" ")}`;
}

function isSecure(urls: readonly string[]): boolean {
  return urls.some((url) => Url.parse(url).scheme.endsWith("s"));
}

/** A listen URL needs an IP address, so a host name is replaced by 0.0.0.0. */
function listenUrl(url: string): string {
  const { scheme, hostname, port } = Url.parse(url);
  return scheme.startsWith("unix") || isIP(hostname) !== 0 ? url : `${scheme}://0.0.0.0:${port}`;
}

export function describeNext(plan: Plan, tlsFlags: readonly string[] | undefined): string {
  const isUnknown =
    isTlsUnknown(tlsFlags) && plan.members.some(({ peerUrls, clientUrls }) => isSecure([...peerUrls, ...clientUrls]));
  const lines = [
    "Next, start the member on each machine as usual (systemctl start etcd, the static pod); the --initial-cluster",
    "flags are ignored now. Or run the commands below, with any other flags that the members had, such as",
    "--quorate-auto-join and its --initial-cluster.",
    ...(tlsFlags === undefined
      ? [
          "The members' settings are unknown without --config-file. Add their --quota-backend-bytes, because a database",
          "above the quota stops all writes, and their request limits, timeouts, compaction, --max-learners and --auth-token.",
        ]
      : []),
    ...(isUnknown
      ? [
          "Replace the placeholders in capitals with the paths of your certificates; --config-file reads them from a file.",
        ]
      : []),
    "",
  ];
  for (const { name, copy, start } of nextCommands(plan, tlsFlags)) {
    lines.push(`${name}:`);
    if (copy !== undefined) lines.push("  # from here:", `  ${copy}`, "  # and there:");
    lines.push(`  ${start}`, "");
  }
  lines.push("Once the cluster is healthy, the old data and the copies made here may be removed:");
  for (const { dataDir, walDir, isInPlace } of plan.members) {
    lines.push(`  ${isInPlace ? join(dataDir, previousMemberName(plan)) : dataDir}`);
    if (walDir !== undefined) lines.push(`  ${join(walDir, previousWalName(plan))}`);
  }
  return `${lines.map(printableText).join("\n")}\n`;
}
