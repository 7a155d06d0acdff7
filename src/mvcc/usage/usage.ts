/**
 * Space used by keys in the database: the row sizes recorded in the index (see `sizeOfRow`), exact at every moment.
 *
 * Live is the newest row of each key that exists. History is all the rest: older revisions and tombstones, which a
 * compaction removes.
 */
export interface Usage {
  /** Keys that exist. */
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyRows: number;
  readonly historyBytes: number;
}

/** Usage of all keys that begin with `prefix`. */
export interface PrefixUsage extends Usage {
  /** Must not be modified. Empty for the prefix of all keys. */
  readonly prefix: Uint8Array;
  /** True for a single key that is as large as a prefix: `prefix` is its name, and longer keys are not counted. */
  readonly isKey: boolean;
}

export interface UsageReport {
  readonly total: Usage;
  /** Largest first. Prefixes may be nested; a key then counts toward both. */
  readonly prefixes: readonly PrefixUsage[];
  /** The prefix that a summary names by a {@link MainPrefixRule}. It may be missing from `prefixes`. */
  readonly main?: PrefixUsage | undefined;
}

/** What the caller of a report knows about the layout of its keys. */
export interface MainPrefixRule {
  isResource(prefix: Uint8Array): boolean;
  /** @param listed - largest first. @param resource - the largest resource, whether listed or not. */
  mainPrefix(listed: readonly PrefixUsage[], resource: PrefixUsage | undefined): PrefixUsage | undefined;
}

export type PrefixTotals = Omit<Usage, "historyRows">;

/** Follows every change of usage, in the step that makes it. It must not use the store. */
export interface UsageObserver {
  /** The arguments are differences. `key` is borrowed. */
  changed(key: Uint8Array, keys: number, liveBytes: number, historyBytes: number): void;
  /** A snapshot has replaced all keys. */
  replaced(): void;
}

export function bytesOf({ liveBytes, historyBytes }: Usage): number {
  return liveBytes + historyBytes;
}
