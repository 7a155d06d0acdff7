/**
 * Sends Status and Defragment requests to an upstream etcd member, at its client URLs and with this member's
 * certificate.
 */
import { GrpcClient } from "../../grpc/client.ts";
import type { Url } from "../../base/url.ts";
import type { ClusterMember } from "../../membership/member.ts";
import { peerUrlOf } from "../../peer/url-picker.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Connection } from "../../platform/network.ts";
import { StatusRequest, StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

const TIMEOUT_MS = 5_000;
/** Upstream etcd needs minutes to defragment a file of 8 GiB. */
const DEFRAGMENT_TIMEOUT_MS = 900_000;
/** etcd's default, for members that do not report their quota (before 3.6). */
const QUOTA_DEFAULT_BYTES = 2 * 2 ** 30;

export interface UpstreamMemberSize {
  readonly size: number;
  readonly inUse: number;
  /** Undefined if the member has no quota. */
  readonly limit: number | undefined;
}

export interface UpstreamMemberParts {
  readonly dial: (url: Url, timeoutMs: number) => Promise<Connection>;
  readonly clock: Clock;
}

/** @throws the error from the last client URL. */
export async function sizeOfUpstreamMember(
  parts: UpstreamMemberParts,
  member: ClusterMember,
): Promise<UpstreamMemberSize> {
  const response = await call(parts, member, "Status", StatusRequest.encode({}).finish(), TIMEOUT_MS);
  const { dbSize, dbSizeInUse, dbSizeQuota } = StatusResponse.decode(response);
  const quota = Number(dbSizeQuota) === 0 ? QUOTA_DEFAULT_BYTES : Number(dbSizeQuota);
  return { size: Number(dbSize), inUse: Number(dbSizeInUse), limit: quota < 0 ? undefined : quota };
}

/** The member serves no requests meanwhile. @throws the error from the last client URL. */
export async function defragmentUpstreamMember(parts: UpstreamMemberParts, member: ClusterMember): Promise<void> {
  await call(parts, member, "Defragment", new Uint8Array(0), DEFRAGMENT_TIMEOUT_MS);
}

async function call(
  { dial, clock }: UpstreamMemberParts,
  member: ClusterMember,
  method: string,
  request: Uint8Array,
  timeoutMs: number,
): Promise<Uint8Array> {
  let failure: unknown = new Error("the member has no client URL");
  for (const url of member.clientUrls) {
    try {
      return await callAt(url);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;

  async function callAt(url: string): Promise<Uint8Array> {
    const base = peerUrlOf(url);
    const connection = await dial(base, TIMEOUT_MS);
    const client = new GrpcClient(connection, { clock, authority: base.host, isSecure: base.scheme === "https" });
    try {
      return await client.unary(`/etcdserverpb.Maintenance/${method}`, request, { timeoutMs });
    } finally {
      client.close();
    }
  }
}
