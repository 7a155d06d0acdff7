/** What `quorate member replace` and `add` print for the operator who starts the new member. */
import { shellQuote } from "../base/shell-quote.ts";
import { formatId, isPublished } from "../membership/member.ts";
import { replaceCommand } from "../membership/member-commands.ts";
import { formatUrlsMap } from "../membership/peer-urls.ts";
import { QUOTA_BYTES_DEFAULT } from "../server/apply/quota.ts";
import type { MemberReport } from "./cluster-health.ts";

export interface StartFlags {
  /** `--name=value`, unquoted. */
  readonly flags: readonly string[];
  /** Sentences about what the flags lack. */
  readonly notes: readonly string[];
  /** A voter may be upstream etcd, so the new member may be too. */
  readonly mayBeUpstream?: boolean;
}

export function quotaFlag(quotaBytes: number): string {
  return `--quota-backend-bytes=${quotaBytes === Infinity ? -1 : quotaBytes}`;
}

/** @param incoming - with the name that it will have. */
export function startInstructions(
  incoming: MemberReport,
  members: readonly MemberReport[],
  { flags, notes, mayBeUpstream, quotaBytes }: StartFlags & { readonly quotaBytes: number | undefined },
): string[] {
  const others = members.filter(({ id }) => id !== incoming.id);
  const peerUrls = others.filter(({ isUp }) => isUp).flatMap((member) => member.peerUrls.slice(0, 1));
  const words = ["etcd", "--join", peerUrls.join(","), "--name", incoming.name];
  if (others.some(({ name }) => name === ""))
    words.push(`--initial-advertise-peer-urls=${incoming.peerUrls.join(",")}`);
  // The promotion is checked against this quota, so it overrides the flag of a single voter.
  if (quotaBytes !== undefined && quotaBytes !== QUOTA_BYTES_DEFAULT) words.push(quotaFlag(quotaBytes));
  words.push(...flags.filter((flag) => quotaBytes === undefined || !flag.startsWith("--quota-backend-bytes=")));
  const files = peerUrls.some((url) => url.startsWith("https:")) ? " and the same certificate flags as its peers" : "";
  const hasRun = isPublished(incoming);
  return [
    `Start it now on its machine, with ${hasRun ? "its existing" : "an empty"} data directory${files}:`,
    `  ${words.map(shellQuote).join(" ")}`,
    ...notes,
    ...(quotaBytes === undefined ? ["The members' quota cannot be read: use their --quota-backend-bytes."] : []),
    ...(mayBeUpstream === true ? [upstreamInstruction(incoming, others)] : []),
    ...(hasRun
      ? [`It has run before. If its data is lost, first run \`${replaceCommand(incoming.name, incoming)}\`.`]
      : []),
  ];
}

function upstreamInstruction(incoming: MemberReport, others: readonly MemberReport[]): string {
  const all = [...others, incoming].map(({ id, name, peerUrls }) => ({ name: name || formatId(id), peerUrls }));
  const words = [`--initial-cluster=${formatUrlsMap(all)}`, "--initial-cluster-state=existing"];
  return `Upstream etcd has no --join. Start it with its usual URLs and: ${words.map(shellQuote).join(" ")}`;
}
