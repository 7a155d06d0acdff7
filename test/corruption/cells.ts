/** Every combination of at most one corrupt member with an event. m1 leads, m2 is the follower, and m3 or a new member the receiver. */

/** In `beside a copy`, m2 has caught up from a snapshot while m3 was down. */
const events = [
  "snapshot",
  "snapshot without a witness",
  "snapshot beside a copy",
  "new member",
  "repair",
  "backup",
  "doctor",
] as const;

/** `switched`: only the receiver runs quorate. `mixed`: only m1 and m4 run upstream etcd. */
const programs = ["quorate", "switched", "mixed", "upstream"] as const;

export interface Cell {
  readonly event: (typeof events)[number];
  readonly corrupt: "nobody" | "leader" | "follower" | "receiver";
  /** A `new` row was written after the receiver stopped. */
  readonly row: "old" | "new";
  /** Whether the cluster compacts after the corruption. */
  readonly history: "compacted" | "uncompacted";
  /** Relative to the size up to which upstream members are scanned. */
  readonly database: "small" | "large";
  readonly programs: (typeof programs)[number];
  readonly members: 3 | 5;
}

const dimensions: { readonly [Key in keyof Cell]: readonly Cell[Key][] } = {
  event: events,
  corrupt: ["nobody", "leader", "follower", "receiver"],
  row: ["old", "new"],
  history: ["compacted", "uncompacted"],
  database: ["small", "large"],
  programs,
  members: [3, 5],
};

function isDistinct(cell: Cell): boolean {
  const { event, corrupt } = cell;
  if (cell.row === "new" && (event !== "snapshot" || corrupt === "nobody" || corrupt === "receiver")) return false;
  if (corrupt === "receiver" && event === "new member") return false;
  if (event.startsWith("snapshot ") && (cell.members > 3 || cell.programs === "upstream")) return false;
  // Upstream etcd does not repair itself, and quorate members are scanned at any size.
  return cell.programs === "quorate" ? cell.database === "small" : cell.programs !== "upstream" || event !== "repair";
}

export const cells: readonly Cell[] = Object.entries(dimensions)
  .reduce<Partial<Cell>[]>(
    (partial, [key, values]) => partial.flatMap((cell) => values.map((value) => ({ ...cell, [key]: value }))),
    [{}],
  )
  .map((cell) => cell as Cell)
  .filter(isDistinct);

export function titleOf(cell: Cell): string {
  return Object.values(cell).join(", ");
}

/** The cells that failed in release 0.5.0 on real processes. */
const regressions: readonly Cell[] = [
  "snapshot, follower, old, compacted, small, quorate, 3",
  "snapshot, leader, old, compacted, small, quorate, 3",
  "snapshot, leader, old, uncompacted, large, switched, 3",
  "backup, leader, old, uncompacted, large, upstream, 3",
].map((title) => cells.find((cell) => titleOf(cell) === title)!);

/** The regressions, and further cells until every possible pair of values occurs. */
export function coveringSample(): Cell[] {
  const pairsOf = (cell: Cell): string[] =>
    Object.values(cell).flatMap((one, at, all) => all.slice(at + 1).map((other) => `${one} ${other}`));
  for (const sample = [...regressions]; ;) {
    const covered = new Set(sample.flatMap(pairsOf));
    const gains = cells.map((cell) => pairsOf(cell).filter((pair) => !covered.has(pair)).length);
    if (Math.max(...gains) === 0) return sample;
    sample.push(cells[gains.indexOf(Math.max(...gains))]);
  }
}

export function receiverOf({ event, members }: Cell): string {
  return event === "new member" ? `m${members + 1}` : "m3";
}

export function runsUpstream(cell: Cell, name: string): boolean {
  const isMixed = name === "m1" || name === "m4";
  if (name === receiverOf(cell)) return cell.programs === "upstream";
  return { quorate: false, switched: true, mixed: isMixed, upstream: true }[cell.programs];
}
