/** The owners that a process running as root gives to the files that it creates. See `Disk.inheritOwner`. */
import * as fs from "node:fs";
import { resolve } from "node:path";
import { containsPath } from "../../base/file-path.ts";
import { blocking, hasCode } from "./disk-calls.ts";
import { filterMayKill, probeFilter } from "./system-call-filter.ts";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export class InheritedOwners {
  readonly #rules = new Set<{ readonly owner: Owner; readonly roots: readonly string[] }>();

  /** @returns a function that removes the rule. */
  add(model: string, roots: readonly string[]): () => void {
    if (process.geteuid?.() !== 0) return () => undefined;
    const { uid, gid } = blocking(model, () => fs.statSync(model));
    const rule = { owner: { uid, gid }, roots: roots.map((root) => resolve(root)) };
    if (uid !== 0) probeFilter("chown");
    if (uid !== 0 && !filterMayKill("chown")) this.#rules.add(rule);
    return () => void this.#rules.delete(rule);
  }

  /** The owner for a new path below a root, or for a new ancestor directory of a root. */
  of(path: string): Owner | undefined {
    if (this.#rules.size === 0) return undefined;
    const matches = (root: string): boolean => containsPath(root, path) || containsPath(path, root);
    return [...this.#rules].find(({ roots }) => roots.some(matches))?.owner;
  }
}

/** Rethrows unless this process, its user namespace or the file system does not allow the change of owner or mode. */
export function unlessDenied(error: unknown): void {
  if (!hasCode(error, "EPERM", "EACCES", "EINVAL", "ENOTSUP", "ENOSYS")) throw error;
}
