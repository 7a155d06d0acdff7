/** Recovery usually runs as root and the member does not, so new files get the owner of the old ones. */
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
