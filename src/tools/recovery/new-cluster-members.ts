/** The membership of the old cluster at the end of its Raft log, and the membership of the new cluster. */
import { printableText } from "../../base/printable-text.ts";
import { MemberTable } from "../../membership/member-table.ts";
import { type ClusterMember, formatId } from "../../membership/member.ts";
import { checkUrls } from "../../membership/peer-urls.ts";
import { decodeEntryRequest } from "../../server/apply/entry-request.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import type { DatabaseInfo } from "./source.ts";

/** The membership after applying `entries` to `database`, sorted by ID. */
export function membersAfter(database: DatabaseInfo | undefined, entries: readonly Entry[]): readonly ClusterMember[] {
  const table = new MemberTable(database?.members, database?.removedIds);
  for (const { type, data } of entries) {
    if (type === EntryType.ConfChange) {
      const change = decodeConfChange(data);
      if (table.validate(change, Infinity) === undefined) table.apply(change);
    } else if (data.length > 0) {
      const request = decodeEntryRequest(data);
      if (request.kind !== "clusterMemberAttrSet") continue;
      const { memberID, memberAttributes } = request.clusterMemberAttrSet;
      if (table.get(memberID) !== undefined) table.update(memberID, memberAttributes ?? {});
    }
  }
  return table.list();
}

export type ChosenMember = Pick<ClusterMember, "name" | "peerUrls" | "clientUrls"> & {
  /** The corresponding old member; undefined for a new name. */
  readonly old: ClusterMember | undefined;
};

/**
 * The voters of the old cluster, or the members in `initialCluster`: `name=url`, or only the name of an old member.
 *
 * @throws {Error} for a name or URL that cannot be used.
 */
export function chooseMembers(old: readonly ClusterMember[], initialCluster: string): readonly ChosenMember[] {
  if (initialCluster === "") {
    return old
      .filter(({ isLearner }) => !isLearner)
      .map((member) => ({ ...member, name: nameOf(member), old: member }));
  }
  const urlsOf = new Map<string, string[]>();
  for (const part of initialCluster.split(",").filter((text) => text !== "")) {
    const [name, ...url] = part.split("=");
    urlsOf.set(name, [...(urlsOf.get(name) ?? []), ...(url.length === 0 ? [] : [url.join("=")])]);
  }
  return [...urlsOf].map(([name, urls]) => {
    const member = old.find((each) => nameOf(each) === name);
    if (urls.length > 0) {
      return { name, peerUrls: checkUrls(urls), clientUrls: member?.clientUrls ?? [], old: member };
    }
    if (member !== undefined) return { ...member, name, old: member };
    const known = printableText(old.map(nameOf).join(", "));
    throw new Error(
      `${name} was not a member of this cluster (${known}): specify its peer URL too, ${name}=https://...`,
    );
  });
}

/** A member that has never started has no name. */
export function nameOf({ name, id }: ClusterMember): string {
  return name === "" ? formatId(id) : name;
}
