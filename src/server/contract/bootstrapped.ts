/** The result of bootstrap: the identity and open files from which a member is constructed. */
import type { MemberTable } from "../../membership/member-table.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { IndexLoader } from "../../mvcc/index-loader.ts";
import type { FencedDisk } from "../../platform/fenced-disk.ts";
import type { FileLocation } from "../../platform/file-location.ts";
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { SkippedEntries } from "../../storage/wal/wal-reader.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import type { HardState } from "../../wire/raft/types.ts";
import type { WalMetrics } from "./wal-metrics.ts";

export interface DataDir {
  readonly memberDir: string;
  readonly snapDir: string;
  readonly walDir: string;
  readonly backendPath: string;
  /** A member was started here before. */
  readonly hasWal: boolean;
  readonly hasBackend: boolean;
}

export interface Bootstrapped {
  readonly dirs: DataDir;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly backend: Backend;
  /** Has received all rows while the database was opened. `startMember` takes it, so that a replaced index can be freed. */
  readonly indexLoader?: IndexLoader | undefined;
  readonly lock: {
    /** The member's disk. */
    readonly disk: FencedDisk;
    /** Whether the open database is still at {@link DataDir.backendPath}. */
    locateDatabase(reportsRemount: boolean): Promise<FileLocation>;
  };
  readonly membership: Membership;
  readonly wal: Wal;
  readonly walMetrics: WalMetrics;
  /** The Raft log after its snapshot, which is later than {@link savedSnapshot} if a restart skipped entries. */
  readonly storage: MemoryStorage;
  /** The newest Raft snapshot on disk at startup; zeros if there is none. */
  readonly savedSnapshot: { readonly index: number; readonly term: number };
  /** The entries between the two snapshots. */
  readonly skipped: Omit<SkippedEntries, "kept">;
  readonly hardState: HardState;
  /** Members as of the snapshot in {@link storage}. */
  readonly replayTable: MemberTable;
  /** Members of the cluster that is being joined, which are not in the local Raft log yet. */
  readonly remotes: readonly ClusterMember[];
  /** Writes the entries of a forced new cluster to the WAL. Call it only after all startup checks have passed. */
  readonly saveForced?: (() => Promise<void>) | undefined;
}
