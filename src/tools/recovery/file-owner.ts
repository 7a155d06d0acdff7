/** Recovery usually runs as root and the member does not, so new files get the owner of the old ones. */
import { chmodSync, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { unlessDenied } from "../../platform/node/inherited-owners.ts";

/** Gives `path`, with all below it, the owner of `like`. */
export function copyOwner(path: string, like: string): void {
  const { uid, gid } = statSync(like);
  const own = statSync(path);
  if (own.uid === uid && own.gid === gid) return;
  lchownSync(path, uid, gid);
  for (const entry of readdirSync(path, { recursive: true })) lchownSync(join(path, String(entry)), uid, gid);
}

/** Gives `path`, with all below it, the permissions that group and others have on the entries of the same name in `like`. */
export function copyPermissions(path: string, like: string): void {
  for (const entry of [".", ...readdirSync(path, { recursive: true }).map(String)]) {
    const model = statSync(join(like, entry), { throwIfNoEntry: false });
    const own = lstatSync(join(path, entry));
    if (model === undefined || own.isSymbolicLink()) continue;
    const mode = (own.mode & 0o7700) | (model.mode & 0o077);
    if (mode === (own.mode & 0o7777)) continue;
    try {
      chmodSync(join(path, entry), mode);
    } catch (error) {
      unlessDenied(error);
    }
  }
}
