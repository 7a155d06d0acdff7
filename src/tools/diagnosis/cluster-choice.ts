/** Selects the cluster to examine, and its member list, when the endpoints disagree. The order of the responses has no effect. */
import type { Member, StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

/** What one endpoint reports. */
export interface ClusterView {
  readonly status: StatusResponse;
  /** Empty if it did not provide the list. */
  readonly members: readonly Member[];
}

export function clusterIdIn({ status }: Pick<ClusterView, "status">): bigint {
  return status.header?.clusterId ?? 0n;
}

/** Prefers the cluster with the most responding members, then the larger one, and within it the newest member list. */
export function chooseView(views: readonly ClusterView[]): ClusterView | undefined {
  const rankOf = (view: ClusterView): number[] => {
    const { status, members } = view;
    const cluster = views.filter((other) => clusterIdIn(other) === clusterIdIn(view));
    return [
      new Set(cluster.map((other) => other.status.header?.memberId)).size,
      Math.max(...cluster.map((other) => other.members.length)),
      -Number(clusterIdIn(view)),
      Number(members.length > 0),
      Number(status.leader !== 0n),
      Number(status.raftAppliedIndex),
    ];
  };
  const ranked = views.map((view) => ({ view, rank: rankOf(view) }));
  ranked.sort((one, other) => other.rank.map((value, at) => value - one.rank[at]).find((gap) => gap !== 0) ?? 0);
  return ranked.at(0)?.view;
}
