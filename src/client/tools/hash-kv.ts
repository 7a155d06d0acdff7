/** HashKV at a revision, computed from the member's data wherever the API allows it. */
import type { HashKVResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { methods } from "../methods.ts";

/** Enough to hash a large database. */
const hashTimeoutMs = 600_000;

/**
 * For a named revision at which it was compacted, a member returns the hash that the compaction recorded. It always computes
 * the hash of the current revision, so that is tried first.
 */
export async function hashAtRevision(client: Client, revision: number): Promise<HashKVResponse> {
  const limit = { timeoutMs: hashTimeoutMs };
  const present = await client.call(methods.hashKv, {}, limit);
  // Before 3.6 only the header names the hashed revision.
  const hashed = present.hashRevision === 0n ? present.header?.revision : present.hashRevision;
  if (Number(hashed) === revision) return present;
  return client.call(methods.hashKv, { revision: BigInt(revision) }, limit);
}
