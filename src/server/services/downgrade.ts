/**
 * `Maintenance.Downgrade`: validates, enables or cancels a downgrade of the cluster to the previous minor version.
 * Every action starts with a linearizable read. Source: etcd server/etcdserver/version/version.go.
 */
import { promised } from "../../base/promised.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { formatMinor, type Version } from "../../membership/version.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction,
  type DowngradeResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { DowngradeInfoSetRequest } from "../../wire/gen/membershippb/membership.ts";
import type { ServiceContext } from "./service-context.ts";

/** A semantic version, or its first two numbers. */
const targetPattern = /^(\d+)\.(\d+)(\.\d+(-([\da-z-]+(\.[\da-z-]+)*)?)?(\+([\da-z-]+(\.[\da-z-]+)*)?)?)?$/i;

/** @throws {EtcdError} */
export async function downgrade(
  context: ServiceContext,
  { action, version }: DowngradeRequest,
  reply: (response: DowngradeResponse) => void,
  call: UnaryCall,
): Promise<void> {
  const { member } = context;
  const { membership } = member;
  const { VALIDATE, ENABLE, CANCEL } = DowngradeRequest_DowngradeAction;
  if (action !== VALIDATE && action !== ENABLE && action !== CANCEL) throw new EtcdError("unknownMethod");
  const target = action === CANCEL ? undefined : parseTarget(version);
  const { clusterVersion } = membership;
  if (clusterVersion === undefined) throw new EtcdError("clusterVersionUnavailable");
  const respond = (): void => reply({ header: context.coldHeader(), version: formatMinor(clusterVersion) });
  const set = (info: DowngradeInfoSetRequest): void => {
    const request = DowngradeInfoSetRequest.encode(info).finish();
    member.propose("downgradeInfoSet", request, context.settle(call, "downgradeInfoSet", respond), call);
  };
  await promised((done) => member.readIndex(done, call));
  context.callers.requireAdmin(call);
  if (target === undefined) {
    // Nothing to cancel: succeed without a proposal.
    if (!membership.downgrade.enabled) return respond();
    return set({ enabled: false, ver: "" });
  }
  const { major, minor } = membership.clusterVersion ?? clusterVersion;
  if (target.major !== major || target.minor !== minor - 1) throw new EtcdError("invalidDowngradeTargetVersion");
  if (membership.downgrade.enabled) throw new EtcdError("downgradeInProcess");
  if (action === VALIDATE) return respond();
  set({ enabled: true, ver: `${target.major}.${target.minor}.0` });
}

function parseTarget(text: string): Pick<Version, "major" | "minor"> {
  const match = targetPattern.exec(text);
  if (match === null) throw new EtcdError("wrongDowngradeVersionFormat");
  return { major: Number(match[1]), minor: Number(match[2]) };
}
