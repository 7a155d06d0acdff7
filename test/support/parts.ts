/** Divides a long suite between the parts of a CI step. `.ci/run` sets `QUORATE_PART` to a value such as `2/6`. */

/** Each item belongs to exactly one part. Without the variable, there is only one part. */
export function currentPartOf<Item>(items: readonly Item[], part = process.env["QUORATE_PART"] ?? "1/1"): Item[] {
  const [number, count] = part.split("/").map(Number);
  if (!/^[1-9]\d*\/\d+$/.test(part) || number > count) throw new Error(`QUORATE_PART must be like 2/6, not "${part}"`);
  return items.filter((_, index) => index % count === number - 1);
}
