/** What a person types next, on each machine. */
import { isIP } from "node:net";
import { join } from "node:path";
import { Url } from "../../../base/url.ts";
import { previousWalName, previousMemberName, type NewMember, type Plan } from "../../../tools/recovery/plan.ts";
import { defaultSshOptions } from "../../../tools/recovery/ssh-options.ts";
import { formatSshFlags } from "./ssh-flags.ts";
import { formatRemotePath } from "../../../tools/recovery/remote-path.ts";
import { quoted } from "../../../tools/recovery/shell-quote.ts";
import type { RemoteLocation } from "../../../tools/recovery/source.ts";
import { tlsPlaceholders } from "./tls-flags.ts";

/** Where nothing says where a machine has its data. */
const usualPlace = "/var/lib/etcd";

export interface NextCommands {
  readonly name: string;
  /** To bring the directory to its machine; undefined for one that is in its place. */
  readonly copy: string | undefined;
  readonly start: string;
}

/** @param tlsFlags - as the members had them; undefined when nobody has said. */
export function nextCommands(plan: Plan, tlsFlags: readonly string[] | undefined): readonly NextCommands[] {
  return plan.members.map((member) => {
    const { name, dataDir, isInPlace } = member;
    const place = placeOf(member, plan);
    return {
      name,
      copy: isInPlace ? undefined : copyCommand(dataDir, place),
      start: startCommand(member, place, tlsFlags),
    };
  });
}

function placeOf({ peerUrls, dataDir, walDir, home, isInPlace }: NewMember, { members }: Plan): RemoteLocation {
  if (home !== undefined) return home;
  const host = Url.parse(peerUrls[0]).hostname;
  if (isInPlace) return { host, reach: defaultSshOptions, dataDir, walDir };
  // Machines of one cluster are set up alike, and reached alike.
  const homes = members.flatMap((member) => member.home ?? []);
  const known = [...homes, ...members.filter((member) => member.isInPlace)];
  const like = new Set(known.map((place) => place.dataDir)).size === 1 ? known[0] : undefined;
  const [user] = /^.*@/.exec(homes.at(0)?.host ?? "") ?? [""];
  return {
    host: user + host,
    reach: homes.at(0)?.reach ?? defaultSshOptions,
    dataDir: like?.dataDir ?? usualPlace,
    walDir: like?.walDir,
  };
}

function copyCommand(from: string, { host, reach, dataDir, walDir }: RemoteLocation): string {
  const words = ["quorate", "recover", "send", from, formatRemotePath({ host, path: dataDir })];
  if (walDir !== undefined) words.push(`--wal-dir=${walDir}`);
  return [...words.map(quoted), ...formatSshFlags(reach)].join(" ");
}

function startCommand(
  { name, peerUrls, clientUrls }: NewMember,
  { dataDir, walDir }: RemoteLocation,
  tlsFlags: readonly string[] | undefined,
): string {
  const flags = [`--name=${name}`, `--data-dir=${dataDir}`, ...(walDir === undefined ? [] : [`--wal-dir=${walDir}`])];
  flags.push(
    `--listen-peer-urls=${peerUrls.map(listening).join(",")}`,
    `--initial-advertise-peer-urls=${peerUrls.join(",")}`,
  );
  if (clientUrls.length > 0) {
    flags.push(
      `--listen-client-urls=${clientUrls.map(listening).join(",")}`,
      `--advertise-client-urls=${clientUrls.join(",")}`,
    );
  }
  flags.push(...(tlsFlags ?? tlsPlaceholders({ peer: isSecure(peerUrls), client: isSecure(clientUrls) })));
  return `etcd ${flags.map(quoted).join(" ")}`;
}

function isSecure(urls: readonly string[]): boolean {
  return urls.some((url) => Url.parse(url).scheme.endsWith("s"));
}

/** Nobody can listen at a name. */
function listening(url: string): string {
  const { scheme, hostname, port } = Url.parse(url);
  return scheme.startsWith("unix") || isIP(hostname) !== 0 ? url : `${scheme}://0.0.0.0:${port}`;
}

export function describeNext(plan: Plan, tlsFlags: readonly string[] | undefined): string {
  const isUnknown =
    tlsFlags === undefined && plan.members.some(({ peerUrls, clientUrls }) => isSecure([...peerUrls, ...clientUrls]));
  const lines = [
    "Next, start the member on each machine as usual (systemctl start etcd, the static pod); the --initial-cluster",
    "flags are ignored now. Or run the commands below.",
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
  return `${lines.join("\n")}\n`;
}
