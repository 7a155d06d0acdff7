/** Remembers each member's figures, to show them while the member is unreachable. */
import type { MemberSummary } from "../../diagnosis/types.ts";
import type { Member } from "../api.ts";

export class LastKnown {
  /** By member ID. */
  #seen = new Map<string, { readonly member: MemberSummary; readonly at: number }>();

  /** @param members - all members of one observation. */
  complete(members: readonly MemberSummary[], at: number): Member[] {
    // While no member responds, only the endpoints may be known.
    if (members.every(({ id }) => id !== ""))
      this.#seen = new Map([...this.#seen].filter(([id]) => members.some((member) => member.id === id)));
    return members.map((member) => {
      if (member.isReachable && member.id !== "") this.#seen.set(member.id, { member, at });
      const seen = member.isReachable ? undefined : this.#seen.get(member.id);
      if (seen === undefined) return member;
      const { name, endpoint, role, isReachable, error, statistics } = member;
      const current = { name, endpoint, role, isReachable, error, statistics };
      return { ...seen.member, ...current, lagEntries: undefined, startedAt: undefined, lastSeenAt: seen.at };
    });
  }
}
