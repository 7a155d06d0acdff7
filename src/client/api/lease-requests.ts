/** The requests on leases. All are safe to repeat: a repeated grant leaves at most an unused lease without keys, which expires. */
import { reasons } from "../../wire/errors.ts";
import { methods } from "../methods.ts";
import { integerOf } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import type { Keyspace } from "./keyspace.ts";
import { repeatableRpc } from "./request.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, LeaseInfo } from "./types.ts";

export interface Validity {
  readonly id: bigint;
  /** 0 or less if the lease does not exist. */
  readonly ttlSeconds: number;
  /** A monotonic time before the leader started the TTL. */
  readonly sentMs: number;
}

export function requestGrant(transport: Transport, ttlSeconds: number, options: CallOptions): Promise<Validity> {
  const rpc = repeatableRpc(methods.leaseGrant, { TTL: BigInt(integerOf(ttlSeconds, "ttlSeconds", 1)) });
  return transport.call({ ...rpc, decode: (bytes, sentMs) => validityOf(rpc.decode(bytes, sentMs), sentMs) }, options);
}

export function requestRenewal(transport: Transport, id: bigint, options: CallOptions): Promise<Validity> {
  const rpc = repeatableRpc(methods.leaseKeepAlive, { ID: id });
  const decode = (bytes: Uint8Array, sentMs: number): Validity => validityOf(rpc.decode(bytes, sentMs), sentMs);
  return transport.call({ ...rpc, isRenewal: true, decode }, options);
}

function validityOf({ ID, TTL }: { ID: bigint; TTL: bigint }, sentMs: number): Validity {
  return { id: ID, ttlSeconds: Number(TTL), sentMs };
}

/** A lease that does not exist counts as revoked. */
export async function requestRevocation(transport: Transport, id: bigint, options: CallOptions): Promise<void> {
  try {
    await transport.call({ ...repeatableRpc(methods.leaseRevoke, { ID: id }), isCleanup: true }, options);
  } catch (error) {
    if (!(error instanceof EtcdError) || error.message !== reasons.leaseNotFound.message) throw error;
  }
}

export async function lookUpLease(
  transport: Transport,
  keyspace: Keyspace<string>,
  request: { readonly ID: bigint; readonly keys: boolean },
  options: CallOptions,
): Promise<LeaseInfo | undefined> {
  const { TTL, grantedTTL, keys } = await transport.call(repeatableRpc(methods.leaseTimeToLive, request), options);
  // An expired lease that awaits its revocation has a negative TTL too, but still its granted TTL.
  if (TTL < 0n && grantedTTL === 0n) return undefined;
  return {
    id: request.ID,
    ttlSeconds: Number(grantedTTL),
    remainingSeconds: Math.max(0, Number(TTL)),
    keys: keyspace.decodeKeys(keys.filter((key) => keyspace.contains(key)).sort((a, b) => Buffer.compare(a, b))),
  };
}
