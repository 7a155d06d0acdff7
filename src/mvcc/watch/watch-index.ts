/**
 * Finds the watchers of a key. Watchers of the same range form a group, so that a thousand watchers of one prefix are
 * found, and their events encoded, once. Groups of a single key are in a map, range groups in {@link RangeGroups}.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { ShardedMap } from "../../base/sharded-map.ts";
import { withItem } from "../../base/short-list.ts";
import { RangeGroups } from "./range-groups.ts";
import { WatchGroup } from "./watch-group.ts";
import { keyText, type Watcher } from "./watcher.ts";

/** The most groups that one call of {@link WatchIndex.match} returns. */
export const matchedGroupsMax = 128;

export class WatchIndex {
  readonly #byKey = new ShardedMap<string, WatchGroup>();
  readonly #byRange = new RangeGroups();
  #size = 0;

  /** Watchers in the index. */
  get size(): number {
    return this.#size;
  }

  /** Watchers may be removed during the iteration, but not added. */
  *groups(): Generator<WatchGroup, void, undefined> {
    yield* this.#byKey.values();
    yield* this.#byRange.all();
  }

  /** Removes and yields the watchers one by one. Watchers may be removed during the iteration, but not added. */
  *drain(): Generator<Watcher, void, undefined> {
    for (const { watchers } of this.groups()) {
      for (let watcher = watchers.at(-1); watcher !== undefined; watcher = watchers.at(-1)) {
        this.remove(watcher);
        yield watcher;
      }
    }
  }

  add(watcher: Watcher): void {
    const group = watcher.rangeEnd === "" ? this.#keyGroup(watcher.key) : this.#rangeGroup(watcher);
    group.variants |= 1 << watcher.variant;
    watcher.index = this;
    watcher.group = group;
    watcher.groupSlot = group.watchers.length;
    group.watchers = withItem(group.watchers, watcher);
    this.#size++;
  }

  /** The watcher must be in this index. The last watcher of its group takes its place: iterate groups backwards. */
  remove(watcher: Watcher): void {
    const { group } = watcher;
    if (group === undefined) return;
    const last = group.watchers.pop()!;
    if (last !== watcher) {
      group.watchers[watcher.groupSlot] = last;
      last.groupSlot = watcher.groupSlot;
    }
    watcher.index = watcher.group = undefined;
    this.#size--;
    if (group.watchers.length > 0) return;
    if (group.rangeEnd.length === 0) this.#byKey.delete(watcher.key);
    else this.#byRange.remove(group);
  }

  /**
   * The groups whose range holds `key`.
   *
   * @param after - the last group of a result with {@link matchedGroupsMax} entries, to continue it. The index may have changed.
   */
  match(key: Uint8Array, after?: WatchGroup): WatchGroup[] {
    const group = after === undefined && this.#byKey.size > 0 ? this.#byKey.get(keyText(key)) : undefined;
    const found = group === undefined ? [] : [group];
    if (!this.#byRange.isEmpty) this.#byRange.match(key, after, found, matchedGroupsMax);
    return found;
  }

  #keyGroup(key: string): WatchGroup {
    let group = this.#byKey.get(key);
    if (group === undefined) this.#byKey.set(key, (group = new WatchGroup(emptyBytes, emptyBytes)));
    return group;
  }

  #rangeGroup({ key, rangeEnd }: Watcher): WatchGroup {
    const [start, end] = [Buffer.from(key, "latin1"), Buffer.from(rangeEnd, "latin1")];
    let group = this.#byRange.find(start, end);
    if (group === undefined) this.#byRange.add((group = new WatchGroup(copyBytes(start), copyBytes(end))));
    return group;
  }
}
