/**
 * The files that quorate adds to `member/`, which upstream etcd ignores. They disappear with the data. A *marker* is an empty
 * file whose name holds its value, so a full disk can still store it. A *record* is a JSON file.
 * The table in docs/internals/storage.md is generated from this one.
 */
interface FileKind {
  /** The file name, with placeholders. */
  readonly name: string;
  readonly meaning: string;
  readonly durableBefore: string;
  readonly clearedBy: string;
}

export interface MarkerKind<T> extends FileKind {
  readonly pattern: RegExp;
  readonly parse: (groups: readonly string[]) => T;
  readonly format: (value: T) => string;
}

export interface RecordKind extends FileKind {
  readonly bytesMax: number;
}

export interface UnverifiedSnapshot {
  readonly index: number;
  readonly senderId: bigint;
}

export interface Superseded {
  /** The ID of the other cluster, in hex. */
  readonly clusterId: string;
  readonly wasServing: boolean;
}

const marker = <T>(kind: MarkerKind<T>): MarkerKind<T> => kind;
const fromHex = (text: string): bigint => BigInt(`0x${text}`);

export const markers = {
  directory: marker<readonly [memberId: bigint, directoryId: bigint]>({
    name: "directory-<member>-<ID>",
    meaning: "The random ID of this directory, or of a peer's; 0 for a peer that has none",
    durableBefore: "The member reports it",
    clearedBy: "A new WAL; a peer's removal",
    pattern: /^directory-([0-9a-f]{1,16})-([0-9a-f]{1,16})$/,
    parse: ([memberId, directoryId]) => [fromHex(memberId), fromHex(directoryId)],
    format: ([memberId, directoryId]) => `directory-${memberId.toString(16)}-${directoryId.toString(16)}`,
  }),
  initialState: marker<string>({
    name: "initial-state-<digest>",
    meaning: "A digest of the leases, auth data and alarms at an initial member's first start",
    durableBefore: "The first Raft message",
    clearedBy: "A new WAL",
    pattern: /^initial-state-([0-9a-f]{16})$/,
    parse: ([digest]) => digest,
    format: (digest) => `initial-state-${digest}`,
  }),
  usedId: marker<true>({
    name: "used-id",
    meaning: "The first start ended because the member ID was already used. The next start repeats that check",
    durableBefore: "The member exits",
    clearedBy: "A start that passes the check",
    pattern: /^used-id$/,
    parse: () => true,
    format: () => "used-id",
  }),
  unverified: marker<UnverifiedSnapshot>({
    name: "unverified-<index>-<sender>",
    meaning: "The database came from a snapshot that no third member has confirmed",
    durableBefore: "The snapshot is installed",
    clearedBy: "The confirmation",
    pattern: /^unverified-(\d+)-([0-9a-f]{1,16})$/,
    parse: ([index, senderId]) => ({ index: Number(index), senderId: fromHex(senderId) }),
    format: ({ index, senderId }) => `unverified-${index}-${senderId.toString(16)}`,
  }),
  disputed: marker<bigint>({
    name: "disputed-by-<member>",
    meaning: "The hash of that member differed from the unverified database's",
    durableBefore: "The snapshot is installed, or the next comparison",
    clearedBy: "That member's agreement; the confirmation; a repair",
    pattern: /^disputed-by-([0-9a-f]{1,16})$/,
    parse: ([memberId]) => fromHex(memberId),
    format: (memberId) => `disputed-by-${memberId.toString(16)}`,
  }),
  /** In milliseconds since 1970. */
  removed: marker<number>({
    name: "removed-<time>",
    meaning: "The member was removed. Auto-join rejoins after that time, and a repair completes its quarantine",
    durableBefore: "The exit or the quarantine",
    clearedBy: "The rejoin; `--force-new-cluster`",
    pattern: /^removed-(\d{1,15})$/,
    parse: ([rejoinAtMs]) => Number(rejoinAtMs),
    format: (rejoinAtMs) => `removed-${Math.floor(rejoinAtMs)}`,
  }),
  superseded: marker<Superseded>({
    name: "superseded-by-<cluster>[-while-serving]",
    meaning: "quorate 0.3.0 stopped this cluster for another. A member with auto-join does not start",
    durableBefore: "Only read",
    clearedBy: "The operator",
    pattern: /^superseded-by-([0-9a-f]{1,16})(-while-serving|)$/,
    parse: ([clusterId, suffix]) => ({ clusterId, wasServing: suffix !== "" }),
    format: ({ clusterId, wasServing }) => `superseded-by-${clusterId}${wasServing ? "-while-serving" : ""}`,
  }),
} as const;

export const records = {
  autoJoin: {
    name: "auto-join.json",
    meaning: "The claim or plan of an automatic bootstrap, and the state of a join",
    durableBefore: "The member acts on it",
    clearedBy: "Never; it is replaced",
    bytesMax: 1 << 20,
  },
  origin: {
    name: "restored-from.json",
    meaning: "The source of a restore or recovery, for the lineage of backups",
    durableBefore: "The restore completes, or a member that auto-join has admitted starts",
    clearedBy: "Never",
    bytesMax: 4096,
  },
} as const satisfies Record<string, RecordKind>;
