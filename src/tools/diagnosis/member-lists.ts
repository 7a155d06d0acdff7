/** Compares the member lists of the voters. They are read linearizably, so only separate clusters can differ for long. */
import { printableText } from "../../base/printable-text.ts";
import { methods } from "../../client/methods.ts";
import { formatId } from "../../membership/member.ts";
import type { Connections } from "./connections.ts";
import type { Contact } from "./survey.ts";
import { printableEndpoint } from "./text.ts";

export interface MemberList {
  /** The member that returned the list. */
  readonly name: string;
  /** `name (ID)`, sorted. */
  readonly members: readonly string[];
}

/** @param voters - of one cluster ID. @returns the lists of those that have a quorum, if they disagree; otherwise none. */
export async function differingMemberLists(
  connections: Connections,
  voters: readonly Contact[],
): Promise<MemberList[]> {
  const listOf = async ({ endpoint, status }: Contact) => {
    const response = await connections
      .call(endpoint, methods.memberList, { linearizable: true })
      .catch(() => undefined);
    if (response === undefined) return [];
    const own = response.members.find(({ ID }) => ID === status.header?.memberId);
    const members = response.members.map(({ ID, name }) => `${printableText(name)} (${formatId(ID)})`.trim()).sort();
    const ids = response.members
      .map(({ ID }) => formatId(ID))
      .sort()
      .join();
    return [{ name: printableText(own?.name ?? "") || printableEndpoint(endpoint), members, ids }];
  };
  // A voter may have several endpoints, and two processes may have one member ID.
  const read = async () => {
    const all = (await Promise.all(voters.map(listOf))).flat();
    return [...new Map(all.map((list) => [`${list.name} ${list.ids}`, list])).values()];
  };
  const lists = await read();
  if (lists.every(({ ids }) => ids === lists[0].ids)) return [];
  // A concurrent membership change does not repeat.
  return JSON.stringify(await read()) === JSON.stringify(lists) ? lists : [];
}
