/**
 * The plan of a run: its clients and its fault schedule. It is plain data, generated from one seed, so that a run can
 * be repeated, and minimized by removing parts.
 */
import type { FailpointName } from "../../src/base/failpoints.ts";
import type { MemoryBudget } from "../../src/server/contract/memory-budget.ts";
import type { Age } from "../age/age.ts";
import type { StoreFault } from "../world/backup-store.ts";
import type { Load } from "./load.ts";

/** The machine that a fault affects: an index (modulo the number of machines), or its current role. */
export type Target = number | "leader" | "firstFollower" | "lastFollower";

export type Collisions = "clocks" | "counters";

export type LostFile = "database" | "snapshot";

/** A fault with `forMs` ends after that time. A machine that it took down then restarts. */
export type Fault = { readonly atMs: number } & (
  | { readonly kind: "powerFailure"; readonly target: Target; readonly forMs: number }
  /** The power fails at the `operation`-th disk operation from then on. */
  | {
      readonly kind: "powerFailureAtWrite";
      readonly target: Target;
      readonly operation: number;
      readonly forMs: number;
    }
  /** All machines lose power simultaneously. */
  | { readonly kind: "blackout"; readonly forMs: number }
  | { readonly kind: "kill"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "stop"; readonly target: Target; readonly forMs: number }
  | { readonly kind: "pause"; readonly target: Target; readonly forMs: number }
  /**
   * Paused for `forMs`, and partitioned from its peers, but not from clients, for `aloneMs` longer, so it resumes with
   * stale state.
   */
  | { readonly kind: "sleepAlone"; readonly target: Target; readonly forMs: number; readonly aloneMs: number }
  /** Steps of `unitsPerStep`, `pauseMs` apart inside an entry. The power fails before step `crashAtStep`, unless that is 0. */
  | {
      readonly kind: "slicedApply";
      readonly target: Target;
      readonly unitsPerStep: number;
      readonly pauseMs: number;
      readonly crashAtStep: number;
      readonly forMs: number;
    }
  /** Every event loop iteration, and every clock read in it, takes time. */
  | {
      readonly kind: "slow";
      readonly target: Target;
      readonly turnCostMs: number;
      readonly lookCostMs: number;
      readonly forMs: number;
    }
  /** Its clocks permanently run at `rate` times the normal speed. */
  | { readonly kind: "drift"; readonly target: Target; readonly rate: number }
  | { readonly kind: "clockJump"; readonly target: Target; readonly byMs: number }
  /** Partitions it from all peers, and optionally from clients. */
  | {
      readonly kind: "isolate";
      readonly target: Target;
      readonly way: "both" | "in" | "out";
      readonly fromClients: boolean;
      readonly forMs: number;
    }
  | {
      readonly kind: "cut";
      readonly from: Target;
      readonly to: Target;
      readonly isOneWay: boolean;
      readonly forMs: number;
    }
  /** Partitions the leader and one other member from the rest. Clients reach both sides. */
  | { readonly kind: "split"; readonly forMs: number }
  | {
      readonly kind: "badNetwork";
      readonly target: Target;
      readonly delayMs: number;
      readonly jitterMs: number;
      readonly lossRate: number;
      readonly forMs: number;
    }
  | { readonly kind: "reset"; readonly target: Target }
  /** It keeps running, but the connections that peers open to it, or all its peer connections, are reset and refused. */
  | { readonly kind: "proxyRestart"; readonly target: Target; readonly way: "in" | "both"; readonly forMs: number }
  /** The next put exceeds the quota when its proposer applies it, and the leadership moves before NOSPACE is raised. */
  | { readonly kind: "overQuota"; readonly forMs: number }
  | { readonly kind: "slowDisk"; readonly target: Target; readonly syncMs: number; readonly forMs: number }
  | { readonly kind: "stalledDisk"; readonly target: Target; readonly forMs: number }
  /** No fsync of the WAL, or of any file, completes. After a power failure of that machine or of all, its files are checked. */
  | {
      readonly kind: "stalledWal";
      readonly target: Target;
      readonly withDatabase: boolean;
      readonly ending: "recovery" | "powerFailure" | "blackout";
      readonly forMs: number;
    }
  /** Reads take up to `delayMs`. Read number `atRead`, unless that is 0, hangs for `forMs` or fails. */
  | {
      readonly kind: "badReads";
      readonly target: Target;
      readonly delayMs: number;
      readonly atRead: number;
      readonly outcome: "hangs" | "fails";
      readonly forMs: number;
    }
  | { readonly kind: "fullDisk"; readonly target: Target; readonly spareBytes: number; readonly forMs: number }
  /** The `count`-th fsync from then on fails; later ones succeed. */
  | { readonly kind: "failedSync"; readonly target: Target; readonly count: number; readonly forMs: number }
  /** Kills the machine and flips a bit in a WAL record. */
  | { readonly kind: "bitFlip"; readonly target: Target; readonly where: number; readonly forMs: number }
  /** Kills the machine and deletes its database or its newest Raft snapshot. */
  | { readonly kind: "lostFile"; readonly target: Target; readonly file: LostFile; readonly forMs: number }
  /** The whole disk is lost, and the operator replaces the member. */
  | { readonly kind: "lostDisk"; readonly target: Target }
  /**
   * It restarts with an empty data directory and its old flags, or with them and the state `existing`. Then the operator
   * replaces it. `lagging`: only members that lack the latest writes are running.
   */
  | {
      readonly kind: "lostVolume";
      readonly target: Target;
      readonly state: "unchanged" | "existing";
      readonly peers: "up" | "oneDown" | "lagging" | "allDown";
      readonly forMs: number;
    }
  /** Its proposals stay queued. After `forMs` the leadership moves to `to`, and a second later the buffer drains. */
  | { readonly kind: "fullWriteBuffer"; readonly target: Target; readonly to: number; readonly forMs: number }
  | {
      readonly kind: "failpoint";
      readonly target: Target;
      readonly name: FailpointName;
      readonly terms: string;
      readonly forMs: number;
    }
  /** A fault of the object store that continuous backup writes to. */
  | { readonly kind: "storeFault"; readonly fault: StoreFault; readonly forMs: number }
  // Operator actions.
  | { readonly kind: "moveLeader"; readonly to: Target }
  /** The power fails at the `failsAt`-th disk operation after it starts, unless that is 0. */
  | { readonly kind: "defragment"; readonly target: Target; readonly failsAt: number; readonly forMs: number }
  /** Compacts all but the newest revisions; `failsAt` as above. */
  | { readonly kind: "compact"; readonly target: Target; readonly failsAt: number; readonly forMs: number }
  | { readonly kind: "snapshot"; readonly target: Target }
  /** Adds a member, which stays a learner for `learnsForMs`. Clients read from the learner too. */
  | { readonly kind: "grow"; readonly learnsForMs: number }
  | { readonly kind: "shrink"; readonly target: Target }
  | { readonly kind: "replace"; readonly target: Target }
  | { readonly kind: "compareHashes" }
  | { readonly kind: "downgrade"; readonly forMs: number }
);

export type FaultKind = Fault["kind"];

export interface Plan {
  readonly seed: number;
  readonly members: number;
  /** The virtual duration of the fault phase. */
  readonly durationMs: number;
  /** The seeds of the key-value clients. */
  readonly clients: readonly number[];
  readonly watchers: readonly number[];
  /** Clients that replay more events than fit in a response, and resume from its header. */
  readonly backlogWatchers?: readonly number[] | undefined;
  /** Clients that keep leases alive. */
  readonly keepers: readonly number[];
  /** Lease keepers that sometimes renew only after the TTL. */
  readonly lateKeepers?: readonly number[] | undefined;
  /**
   * The IDs of m1 and m2 have equal low bits, and every initial member starts with the same wall clock time. With `counters`,
   * their request counters collide too. The seed is for a client that uses both members concurrently.
   */
  readonly collisions?: { readonly seed: number; readonly kind: Collisions } | undefined;
  /** Programs that use the client library's watches and leases. */
  readonly libraryUsers: readonly number[];
  /** Clients that provoke errors such as "compacted" and "lease not found" across members. */
  readonly errorProbes?: readonly number[] | undefined;
  /** Clients of the Lock service and of the Election service. All of one service compete. */
  readonly lockUsers?: readonly number[] | undefined;
  readonly candidates?: readonly number[] | undefined;
  /** Clients of both services that give up just as their turn comes. */
  readonly impatientWaiters?: readonly number[] | undefined;
  /** Clients that send puts without waiting for the responses. */
  readonly pipeliners?: readonly number[] | undefined;
  /** Clients that compare the terms and revisions of the members' response headers. */
  readonly termProbes?: readonly number[] | undefined;
  /** Clients that fill the database; none where the quota is large. */
  readonly fillers: readonly number[];
  /** A client that fills the database with live data and relies on the space reserve. */
  readonly reserveUser?: { readonly seed: number; readonly liveBytesMax: number } | undefined;
  /** Whether the members back up continuously, and restores are checked at the end. */
  readonly hasBackup?: boolean | undefined;
  readonly faults: readonly Fault[];
  /** A steady load. It prolongs the fault phase until its operations have ended. */
  readonly load?: Load | undefined;
  /** Member flags, with limits so small that the run reaches them. */
  readonly flags: readonly string[];
  /** Whether a machine has `--quorate-apply-ahead`, by its position modulo the length. */
  readonly applyAhead?: readonly boolean[] | undefined;
  /** Parts of the memory budget that are so small that pages are read from disk and backpressure applies. */
  readonly memory?: Partial<MemoryBudget> | undefined;
  /** The initial members start from this state instead of bootstrapping. */
  readonly age?: Age | undefined;
  /** Bytes of a WAL segment. */
  readonly segmentSize: number;
}

/** A one-line description, for reports. */
export function describeFault({ atMs, kind, ...rest }: Fault): string {
  const details = Object.entries(rest).map(
    ([name, value]) => `${name} ${typeof value === "number" ? round(value) : value}`,
  );
  return `[${atMs.toFixed(0)}] ${kind} ${details.join(", ")}`;
}

function round(value: number): number {
  return Math.round(value * 1000) / 1000;
}
