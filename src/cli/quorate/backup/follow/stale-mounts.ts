/**
 * Detects that a container no longer sees the host's files. A bind mount stays on its file or directory when the host renames or
 * replaces it, and only a new container mounts the path again. The kernel shows the source's present name; see proc_pid_mountinfo(5).
 */
import { realpathSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { containsPath } from "../../../../base/file-path.ts";

interface Mount {
  readonly id: string;
  /** The source's path in its file system. */
  readonly root: string;
  readonly mountPoint: string;
}

export class StaleMounts {
  /** The mounts at the start, by the path that each holds. */
  readonly #mounts: ReadonlyMap<string, Mount>;

  private constructor(mounts: ReadonlyMap<string, Mount>) {
    this.#mounts = mounts;
  }

  /** Ignores the paths that do not exist. */
  static async watch(paths: readonly string[]): Promise<StaleMounts> {
    // Of two mounts on one path, the later one is visible.
    const mounts = (await readMounts()).sort((a, b) => a.mountPoint.length - b.mountPoint.length);
    const entries = paths.flatMap((path) => {
      const real = realPathOf(path);
      const mount = mounts.findLast(({ mountPoint }) => real !== undefined && containsPath(mountPoint, real));
      return mount === undefined ? [] : [[path, mount] as const];
    });
    return new StaleMounts(new Map(entries));
  }

  /** A watched path whose source has been renamed or deleted. */
  async replaced(): Promise<string | undefined> {
    const roots = new Map((await readMounts()).map(({ id, mountPoint, root }) => [`${id} ${mountPoint}`, root]));
    for (const [path, { id, mountPoint, root }] of this.#mounts)
      if ((roots.get(`${id} ${mountPoint}`) ?? root) !== root) return path;
    return undefined;
  }

  /** Whether the mount of a watched path shows only a part of its file system. */
  isBindMounted(path: string): boolean {
    return (this.#mounts.get(path)?.root ?? "/") !== "/";
  }
}

/** Empty on other systems than Linux. */
async function readMounts(): Promise<Mount[]> {
  const text = await readFile("/proc/self/mountinfo", "utf8").catch(() => "");
  return Array.from(text.matchAll(/^(\d+) \S+ \S+ (\S+) (\S+) /gm), ([, id, root, escaped]) => ({
    id,
    root,
    mountPoint: escaped.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(parseInt(octal, 8))),
  }));
}

function realPathOf(path: string): string | undefined {
  try {
    return path === "" ? undefined : realpathSync(path);
  } catch {
    return undefined;
  }
}
