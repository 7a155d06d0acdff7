/** Recognizes the reads with which clients check a member's health. Strict mode serves them while the log is failing. */
import { asBuffer } from "../base/bytes.ts";
import type { Member } from "../server/contract/member.ts";
import { probeKey } from "../wire/diagnostic-header.ts";
import type { KeyDetails } from "./txn-keys.ts";

/** Shorter than a recorded key, which may have been cut. */
const keyBytesMax = 256;

/**
 * `etcdctl endpoint health` reads `health`, the gRPC proxy `a`, and the Kubernetes API server `PREFIX/health`. The last two
 * can also name a user's data, so they count only if the key does not exist.
 */
export function isHealthRead({ key, rangeEnd, revision = 0 }: KeyDetails, { store }: Pick<Member, "store">): boolean {
  if ((rangeEnd?.length ?? 0) > 0 || revision > 0 || key.length > keyBytesMax) return false;
  const name = asBuffer(key).toString("latin1");
  if (name === probeKey) return true;
  return (name === "a" || name.endsWith(`/${probeKey}`)) && store.valueBytesOf(key) === undefined;
}
