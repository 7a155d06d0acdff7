/**
 * Finds the range watch groups that contain a key. Groups are sorted within blocks, and the blocks are sorted too, each
 * treated as one interval. Adding or removing a group shifts one block and invalidates the greatest ends of only that
 * block and the block list. With 10,000 ranges, one of which changes between two puts, this takes 1% of the work of a
 * flat array.
 */
import { compareBytes, emptyBytes } from "../../base/bytes.ts";
import { type Interval, IntervalArray, type IntervalEnd, laterEnd } from "./interval-array.ts";
import type { WatchGroup } from "./watch-group.ts";

/** A block splits when it exceeds this size. */
const blockGroupsMax = 256;

/** Never empty. */
class Block implements Interval {
  readonly groups = new IntervalArray<WatchGroup>();
  /** An upper bound on the ends of its groups. Removals do not update it, so that a lookup never recomputes all blocks. */
  end: IntervalEnd = emptyBytes;

  get start(): Uint8Array {
    return this.groups.items[0].start;
  }
}

export class RangeGroups {
  readonly #blocks = new IntervalArray<Block>();

  get isEmpty(): boolean {
    return this.#blocks.items.length === 0;
  }

  /** Groups may be removed during the iteration, but not added. */
  *all(): Generator<WatchGroup, void, undefined> {
    for (const block of this.#blocks.items.slice()) yield* block.groups.items.slice();
  }

  find(start: Uint8Array, rangeEnd: Uint8Array): WatchGroup | undefined {
    if (this.isEmpty) return undefined;
    const { groups } = this.#blocks.items[this.#blockFor(start, rangeEnd)];
    const group = groups.items[lowerBound(groups.items, start, rangeEnd)];
    return group !== undefined && compareRange(group, start, rangeEnd) === 0 ? group : undefined;
  }

  /** No group with the same range may exist. */
  add(group: WatchGroup): void {
    if (this.isEmpty) this.#blocks.insert(0, new Block());
    const { start, rangeEnd } = group;
    const at = this.#blockFor(start, rangeEnd);
    const block = this.#blocks.items[at];
    const { groups } = block;
    block.end = laterEnd(block.end, group.end);
    groups.insert(lowerBound(groups.items, start, rangeEnd), group);
    this.#blocks.changed();
    if (groups.items.length > blockGroupsMax) this.#split(at);
  }

  /** The group must be present. */
  remove({ start, rangeEnd }: WatchGroup): void {
    const at = this.#blockFor(start, rangeEnd);
    const { groups } = this.#blocks.items[at];
    groups.remove(lowerBound(groups.items, start, rangeEnd));
    if (groups.items.length === 0) this.#blocks.remove(at);
  }

  /** Appends the groups whose range holds `key`, in order and after `after`, until `found` has `limit` entries. */
  match(key: Uint8Array, after: WatchGroup | undefined, found: WatchGroup[], limit: number): void {
    const visit = (group: WatchGroup): boolean =>
      (after !== undefined && compareRange(group, after.start, after.rangeEnd) === 0) || found.push(group) < limit;
    this.#blocks.match(key, after === undefined ? 0 : this.#blockFor(after.start, after.rangeEnd), (block) => {
      const { groups } = block;
      this.#tighten(block);
      return groups.match(key, after === undefined ? 0 : lowerBound(groups.items, after.start, after.rangeEnd), visit);
    });
  }

  #tighten(block: Block): void {
    if (block.end === block.groups.greatestEnd) return;
    block.end = block.groups.greatestEnd;
    this.#blocks.changed();
  }

  #split(at: number): void {
    const upper = new Block();
    const moved = this.#blocks.items[at].groups.cut(blockGroupsMax >>> 1);
    for (const group of moved) upper.groups.insert(upper.groups.items.length, group);
    this.#blocks.insert(at + 1, upper);
    this.#tighten(this.#blocks.items[at]);
    this.#tighten(upper);
  }

  /** The last block that begins at or below the range; the first when none does. */
  #blockFor(start: Uint8Array, rangeEnd: Uint8Array): number {
    const blocks = this.#blocks.items;
    let low = 1;
    let high = blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareRange(blocks[middle].groups.items[0], start, rangeEnd) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** First position whose range is not below the given one. */
function lowerBound(groups: readonly WatchGroup[], start: Uint8Array, rangeEnd: Uint8Array): number {
  let low = 0;
  let high = groups.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareRange(groups[middle], start, rangeEnd) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function compareRange(group: WatchGroup, start: Uint8Array, rangeEnd: Uint8Array): number {
  return compareBytes(group.start, start) || compareBytes(group.rangeEnd, rangeEnd);
}
