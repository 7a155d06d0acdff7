/** The part of a plan in which clients write steadily over slow disks and links, while an operator works on the cluster. */

/** A machine's position in the order of creation. The first machine that joins follows the initial members. */
type Position = number;

/** Lasts as long as the load. */
export interface Bottleneck {
  readonly machine: Position;
  readonly diskBytesPerMs?: number | undefined;
  /** For each of its links to a peer, in each direction. */
  readonly linkBytesPerMs?: number | undefined;
  readonly syncMs?: number | undefined;
}

export type LoadOperation = {
  readonly machine: Position;
  /** For a join or restart: the leadership moves to a third member this long after the machine has booted. */
  readonly transferAfterMs?: number | undefined;
  /** For a join or restart: the installation of a Raft snapshot takes this much longer. */
  readonly installMs?: number | undefined;
} & (
  | { readonly kind: "join" }
  /** It is down for `forMs`, and must then catch up. */
  | { readonly kind: "restart"; readonly how: "stop" | "kill" | "powerFail"; readonly forMs: number }
  /** A follower's process is paused, or its fsyncs hang, for `forMs`. It must then catch up. */
  | { readonly kind: "stall"; readonly of: "process" | "disk"; readonly forMs: number }
  /** `etcdctl snapshot save` over a link of this bandwidth. */
  | { readonly kind: "snapshot"; readonly linkBytesPerMs: number }
  | { readonly kind: "compaction" }
  | { readonly kind: "defragmentation" }
  /** A base of the continuous backup, and the changes until then. */
  | { readonly kind: "backup" }
  /** The replay of the continuous backup up to a new base. */
  | { readonly kind: "verification" }
  /** Lock calls are cancelled at this member, and their keys must leave the queue. */
  | { readonly kind: "lockCleanUp" }
);

export type LoadOperationKind = LoadOperation["kind"];

export interface Load {
  /** The writers overwrite this many keys, which are created before the load begins. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The rate of the steady writer, which sends its puts to the leader whatever their latency. */
  readonly bytesPerMs: number;
  /** Where a second writer sends each put as soon as the previous one has returned. No disk has a margin over that. */
  readonly bulkWriterAt?: Position | undefined;
  /** At this interval, the history before the previous such time is compacted, as by an API server. */
  readonly compactionIntervalMs?: number | undefined;
  /** The leader when the load begins. */
  readonly leader: Position;
  readonly bottlenecks: readonly Bottleneck[];
  /** They run one at a time. The load lasts for the plan's duration, and then until they have ended. */
  readonly operations: readonly LoadOperation[];
}
