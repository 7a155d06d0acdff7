/** Dispatches an entry's request to its applier. Membership and version requests bypass the checks for client requests. */
import type { Steps } from "../../base/steps.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import type { Applier } from "./applier.ts";
import type { EntryRequest } from "./entry-request.ts";
import type { MembershipApplier } from "./membership-applier.ts";

export interface Appliers {
  readonly applier: Applier;
  readonly membershipApplier: MembershipApplier;
}

/**
 * @param isProposer - a local client waits for the response.
 * @throws {EtcdError} the outcome for the proposer; see {@link Applier.apply}.
 */
export function* applyRequest(
  { applier, membershipApplier }: Appliers,
  request: EntryRequest,
  isProposer: boolean,
): Steps<ApplyResult | undefined> {
  switch (request.kind) {
    case "clusterVersionSet":
      membershipApplier.setClusterVersion(request.clusterVersionSet.ver);
      return { kind: request.kind };
    case "clusterMemberAttrSet": {
      const { memberID, memberAttributes } = request.clusterMemberAttrSet;
      membershipApplier.setAttributes(memberID, memberAttributes ?? { name: "", clientUrls: [] });
      return { kind: request.kind };
    }
    case "downgradeInfoSet":
      membershipApplier.setDowngrade(request.downgradeInfoSet.enabled, request.downgradeInfoSet.ver);
      return { kind: request.kind };
    case "downgradeVersionTest":
      return { kind: request.kind };
    case "v2Request":
      membershipApplier.applyV2(request.v2Request);
      return undefined;
    default:
      return yield* applier.apply(request, isProposer);
  }
}
