/** New files belong to whom the old ones belonged to: who recovers a cluster is root as a rule, and the member is not. */
import { lchownSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";

/** Gives `path`, with all below it, the owner of `like`. */
export function copyOwner(path: string, like: string): void {
  const { uid, gid } = statSync(like);
  const own = statSync(path);
  if (own.uid === uid && own.gid === gid) return;
  lchownSync(path, uid, gid);
  for (const entry of readdirSync(path, { recursive: true })) lchownSync(join(path, String(entry)), uid, gid);
}
