/**
 * Decides whether this process makes the optional system calls that upstream etcd does not need: setpriority(2) and chown(2).
 * systemd's `SystemCallFilter=` kills the caller by default, and a process can see that it has a seccomp filter, but not its rules.
 */
import { readFileSync } from "node:fs";

let cached: boolean | undefined;

/** Whether a seccomp filter may kill this process for a call instead of returning an error. */
export function filterMayKill(): boolean {
  return (cached ??= process.platform === "linux" && hasUnknownFilter());
}

function hasUnknownFilter(): boolean {
  if (process.env["QUORATE_SYSCALL_FILTER"] === "errno") return false;
  const isUnit = process.env["INVOCATION_ID"] !== undefined;
  const own = seccompStatus("self");
  if (own === undefined) return isUnit;
  if (!/^Seccomp:\s*2/.test(own)) return false;
  // PID 1 has only the container runtime's filters, which return errors. With `PrivatePIDs=`, PID 1 is the unit's process.
  return own !== seccompStatus("1") || (isUnit && process.pid === 1);
}

/** The seccomp mode and, since Linux 5.9, the number of filters. Undefined if /proc does not show the process. */
function seccompStatus(pid: string): string | undefined {
  try {
    return (readFileSync(`/proc/${pid}/status`, "latin1").match(/^Seccomp.*/gm) ?? []).join();
  } catch {
    return undefined;
  }
}
