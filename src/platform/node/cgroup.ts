/**
 * The memory limit of this process's control group, v1 or v2. `process.constrainedMemory()` is not used: it misses a limit on a
 * parent group, such as a pod or a systemd slice, and mistakes the reservation of cgroup v1 for a limit.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Cgroup v1 writes "no limit" as a number near 2^63. */
const unlimitedFrom = 2 ** 53;

/** @returns the lowest limit of the group and its ancestors; undefined when there is none. */
export function cgroupMemoryLimit(root = "/"): number | undefined {
  const groups = read(join(root, "proc/self/cgroup"));
  const mount = join(root, "sys/fs/cgroup");
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(groups)?.[1];
  const v2 = /^0::(.*)$/m.exec(groups)?.[1] ?? "/";
  const files =
    v1 === undefined
      ? ancestors(mount, v2).flatMap((group) => [join(group, "memory.max"), join(group, "memory.high")])
      : ancestors(join(mount, "memory"), v1).map((group) => join(group, "memory.limit_in_bytes"));
  const limits = files.map((file) => Number(read(file))).filter((limit) => limit > 0 && limit < unlimitedFrom);
  return limits.length === 0 ? undefined : Math.min(...limits);
}

/** Includes the mount point, which in a container is the container's own group. */
function ancestors(mount: string, group: string): string[] {
  const names = group.split("/");
  return names.map((_, index) => join(mount, ...names.slice(0, index + 1)));
}

function read(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return ""; // Not Linux, or a group that is not visible from here.
  }
}
