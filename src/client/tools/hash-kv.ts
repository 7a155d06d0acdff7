/** HashKV at a revision, computed from the member's data wherever the API allows it. */
import type { HashKVResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { methods } from "../methods.ts";

/** Enough to hash a large database. */
const hashTimeoutMs = 600_000;

/**
 * For a request at its compaction revision, a member returns the hash that the compaction recorded. It always computes
 * the hash of the current revision, so that is tried first, unless the member has a later revision. Each attempt scans the
 * whole database.
 */
export async function hashAtRevision(client: Client, revision: number): Promise<HashKVResponse> {
  const limit = { timeoutMs: hashTimeoutMs };
  const { header } = await client.call(methods.status, {}, limit);
  if (Number(header?.revision) <= revision) {
    const current = await client.call(methods.hashKv, {}, limit);
    // Before 3.6, only the header reports the hashed revision.
    const hashed = current.hashRevision === 0n ? current.header?.revision : current.hashRevision;
    if (Number(hashed) === revision) return current;
  }
  return client.call(methods.hashKv, { revision: BigInt(revision) }, limit);
}
