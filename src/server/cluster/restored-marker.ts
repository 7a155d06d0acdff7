/**
 * Records that this data directory was created by a restore, which the WAL shows only until the next Raft snapshot. The
 * marker is an empty file, `member/restored`. Upstream etcd ignores it.
 */
import { join } from "node:path";
import type { MemberContext } from "../consensus/member-context.ts";
import { BOOTSTRAP_TERM } from "./log-history.ts";

/**
 * Whether a restore created this data directory. Call at startup: it writes the marker on the first start after a
 * restore.
 */
export function detectRestore({ platform: { disk }, bootstrapped, log }: MemberContext): boolean {
  const { memberDir } = bootstrapped.dirs;
  const path = join(memberDir, "restored");
  if (disk.exists(path)) return true;
  if (bootstrapped.savedSnapshot.term !== BOOTSTRAP_TERM) return false;
  try {
    disk.open(path, "create", 0o600).close();
    disk.syncDirectorySync(memberDir);
  } catch (error) {
    log.warn("failed to record that this member was restored", { error });
  }
  return true;
}
