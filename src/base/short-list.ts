/** For lists that usually hold one item: in V8, the first `push` to an empty array allocates capacity for 17. */

/** Appends an item. The caller must replace `list` with the returned array. */
export function withItem<Item>(list: Item[], item: Item): Item[] {
  if (list.length === 0) return [item];
  list.push(item);
  return list;
}
