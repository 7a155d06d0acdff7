/**
 * Two requests about a peer's unverified database. They are encoded as HashKV requests for future revisions, which upstream etcd
 * and every release of quorate reject without a scan.
 *
 *     revision   the peer                                      its response
 *     2^53 - 1   does nothing                                  "future revision" if it is verified, else `declined.unverified`
 *     2^53 - 2   first attempts its verification immediately   the same
 *
 * A learner that awaits its promotion accepts a copy's hash, and a repair never does. That tells the peer who is waiting.
 */
import { hasReason } from "./collector.ts";
import { isDeclined } from "./declined.ts";

const ASK_REVISION = Number.MAX_SAFE_INTEGER;
const VERIFY_REVISION = Number.MAX_SAFE_INTEGER - 1;

/** Sends a HashKV request to one peer. */
type HashRequest = (revision: number) => Promise<unknown>;

/** @returns whether the peer's database is verified. Rejects after any other outcome. */
export function askIfVerified(hashKv: HashRequest): Promise<boolean> {
  return send(hashKv, ASK_REVISION);
}

/** Like {@link askIfVerified}, but the peer first attempts its verification, for which it may scan upstream members. */
export function requestVerification(hashKv: HashRequest): Promise<boolean> {
  return send(hashKv, VERIFY_REVISION);
}

/** Whether a received HashKV request comes from {@link requestVerification}. */
export function isVerificationRequest(revision: number): boolean {
  return revision === VERIFY_REVISION;
}

async function send(hashKv: HashRequest, revision: number): Promise<boolean> {
  try {
    await hashKv(revision);
  } catch (error) {
    if (isDeclined(error, "unverified")) return false;
    if (hasReason(error, "futureRevision")) return true;
    throw error;
  }
  throw new Error("the peer returned a hash for a future revision");
}
