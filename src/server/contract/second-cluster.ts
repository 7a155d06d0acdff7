/** What a member with `--quorate-auto-join` currently knows about a member of another cluster of its deployment. */
export interface SecondClusterPeer {
  readonly clusterId: bigint;
  /** Spelled like an entry of `--initial-cluster`. */
  readonly member: string;
  /** `waiting`: it has a quorum, but is not open to clients. */
  readonly state: "serving" | "waiting" | "no-quorum";
}
