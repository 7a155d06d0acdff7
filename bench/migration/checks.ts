/** The safety checks. Each returns one message per violation. */

/** A write of an object, or the event or list item that reports it. */
export interface Write {
  readonly name: string;
  readonly version: number;
  /** Unique to the request that wrote it. */
  readonly value: string;
}

/** The versions that a watcher gave up by listing again after 410 Gone. */
export interface Gap {
  readonly after: number;
  readonly through: number;
}

export interface MemberHash {
  readonly hash: number;
  readonly compact_revision: string;
}

const describe = ({ name, version, value }: Write): string => `${name}=${value} at version ${version}`;

/** Each acknowledged write must be stored, or a later write of its object. Updates are conditional, so they prove their predecessor. */
export function checkWrites(acknowledged: readonly Write[], stored: readonly Write[]): string[] {
  const byName = new Map(stored.map((write) => [write.name, write]));
  const isKept = (write: Write): boolean => {
    const current = byName.get(write.name);
    if (current === undefined) return false;
    return current.value === write.value ? current.version === write.version : current.version > write.version;
  };
  return acknowledged.filter((write) => !isKept(write)).map((write) => `lost write: ${describe(write)}`);
}

/** Each write outside the gaps must have exactly one event, in the order of the versions. */
export function checkEvents(writes: readonly Write[], events: readonly Write[], gaps: readonly Gap[]): string[] {
  const received = new Set(events.map(describe));
  const expected = writes.filter(({ version }) => !gaps.some((gap) => version > gap.after && version <= gap.through));
  const skipped = [...new Set(expected.map(describe))].filter((write) => !received.has(write));
  const misplaced = events.filter(({ version }, index) => index > 0 && version <= events[index - 1].version);
  return [
    ...skipped.map((write) => `skipped event: ${write}`),
    ...misplaced.map((event) => `repeated or reordered event: ${describe(event)}`),
  ];
}

export function checkHashes(members: readonly MemberHash[]): string[] {
  const hashes = members.map(({ hash }) => hash);
  return hashes.every((hash) => hash > 0 && hash === hashes[0]) ? [] : [`the hashes differ: ${hashes.join(", ")}`];
}
