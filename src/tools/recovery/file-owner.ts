/** Recovery usually runs as root and the member does not, so new files get the owner of the old ones. */
import { chmodSync, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { unlessDenied } from "../../platform/node/inherited-owners.ts";

/** Recursively gives `path` the owner of `reference`. */
export function copyOwner(path: string, reference: string): void {
  const { uid, gid } = statSync(reference);
  const own = statSync(path);
  if (own.uid === uid && own.gid === gid) return;
  lchownSync(path, uid, gid);
  for (const entry of readdirSync(path, { recursive: true })) lchownSync(join(path, String(entry)), uid, gid);
}

/** Recursively gives `path` the group and other permissions of the entries with the same names in `reference`. */
export function copyPermissions(path: string, reference: string): void {
  for (const entry of [".", ...readdirSync(path, { recursive: true }).map(String)]) {
    const model = statSync(join(reference, entry), { throwIfNoEntry: false });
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
