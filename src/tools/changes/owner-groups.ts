/** Groups the changes of dependents under their topmost owner. The summaries stay in their file; memory holds offsets. */
import type { Pace } from "../../platform/slicer.ts";
import type { KeySummary } from "./key-change.ts";
import type { Owner } from "./version.ts";

export interface GroupIndex {
  /** The lowest revision among the members. */
  revision: number;
  /** The offset of the summary of the topmost key, if that is listed. Otherwise the topmost owner that is known. */
  readonly top: number | (Owner & { readonly namespace: string });
  dependents: number[] | undefined;
}

export interface Summaries<Summary> {
  /** The offsets of all summaries, also of keys whose writes are hidden: these may link a dependent to its owner. */
  readonly offsets: readonly number[];
  /** The IDs that any summary names as its owner. */
  readonly ownerIds: ReadonlySet<string>;
  readonly read: (offset: number) => Summary;
}

interface Link {
  readonly offset: number;
  readonly owner: Owner | undefined;
  readonly isSelected: boolean;
}

/**
 * A change is listed if it is selected, or if the change of one of its owners is.
 *
 * @param visit - called for each summary that has a change. @returns the groups, oldest first.
 */
export async function groupByOwner<Summary extends KeySummary>(
  { offsets, ownerIds, read }: Summaries<Summary>,
  pace: Pick<Pace, "due" | "nextSlice">,
  visit: (summary: Summary, isListed: boolean) => void,
): Promise<GroupIndex[]> {
  const links = new Map<string, Link>();
  const linkOf = (offset: number, { owner, change, isSelected }: KeySummary): Link => ({
    offset,
    owner,
    isSelected: change !== undefined && isSelected,
  });
  for (const offset of ownerIds.size === 0 ? [] : offsets) {
    if (pace.due()) await pace.nextSlice();
    const summary = read(offset);
    for (const id of summary.ids) if (ownerIds.has(id)) links.set(id, linkOf(offset, summary));
  }

  const groups: GroupIndex[] = [];
  const shared = new Map<number | string, GroupIndex>();
  for (const offset of offsets) {
    if (pace.due()) await pace.nextSlice();
    const summary = read(offset);
    if (summary.change === undefined) continue;
    const chain = chainOf(linkOf(offset, summary), links);
    const isListed = chain.some(({ isSelected }) => isSelected);
    visit(summary, isListed);
    if (!isListed) continue;
    const last = chain[chain.length - 1];
    const isTopListed = last.isSelected && (last.owner === undefined || links.has(last.owner.id));
    const owner = last.owner ?? chain.at(-2)?.owner;
    const { revision = Infinity, object } = summary.change;
    const top = isTopListed || owner === undefined ? last.offset : { ...owner, namespace: object?.namespace ?? "" };
    const name = typeof top === "number" ? top : `${top.namespace}/${top.kind}/${top.name}`;
    let group = shared.get(name);
    if (group === undefined) {
      groups.push((group = { revision, top, dependents: undefined }));
      if (top !== offset || summary.ids.some((id) => ownerIds.has(id))) shared.set(name, group);
    }
    group.revision = Math.min(group.revision, revision);
    if (top !== offset) (group.dependents ??= []).push(offset);
  }
  return groups.sort((a, b) => a.revision - b.revision || 0);
}

/** A key and its owners. A cycle ends at its first summary, so that all its members agree on the top. */
function chainOf(start: Link, links: ReadonlyMap<string, Link>): Link[] {
  const chain = [start];
  for (let link = start; link.owner !== undefined && links.has(link.owner.id);) {
    const next = links.get(link.owner.id)!;
    const cycle = chain.findIndex(({ offset }) => offset === next.offset);
    if (cycle >= 0) return [...chain, chain.slice(cycle).reduce((a, b) => (a.offset < b.offset ? a : b))];
    chain.push((link = next));
  }
  return chain;
}
