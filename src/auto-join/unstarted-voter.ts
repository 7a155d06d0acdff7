/** The remedy for a waiting member that a cluster without a quorum lists as a voter that has never started. */
import { type ClusterMember, isPublished } from "../membership/member.ts";
import { JoinBlockedError } from "./join-blocked.ts";

/** @throws {JoinBlockedError} if `own`, the member with this peer URL in the cluster at `url`, is such a voter. */
export function checkNotUnstartedVoter(url: string, own: ClusterMember | undefined): void {
  if (own === undefined || own.isLearner || isPublished(own)) return;
  const reason = `the cluster at ${url} has no quorum, and lists this member as a voter that has not started`;
  // Only an initial member has a name before it starts.
  const advice =
    own.name === ""
      ? `if this member has never run, start it once with --join=${url} in place of --quorate-auto-join and --initial-cluster`
      : "if that cluster was recovered or restored, stop this member and give it its new data directory, with the " +
        "`quorate recover send` command that the recovery printed or with the same restore. If there is no such " +
        "directory, stop all members and run `quorate recover` with an --initial-cluster of only one member that " +
        "has data; the empty members then join it";
  throw new JoinBlockedError(reason, advice);
}
