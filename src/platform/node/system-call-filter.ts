/**
 * Decides whether this process makes the optional system calls that upstream etcd does not need: setpriority(2) and chown(2).
 * systemd's `SystemCallFilter=` kills the caller by default, and a process can see that it has a seccomp filter, but not its rules.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Commands that make the call and affect only their own process. */
const probes = { setpriority: "nice -n 1 true", chown: "chown 0 /proc/self/" };
/** From this status on, the shell could not run the command. */
const notExecutedStatus = 126;

type OptionalCall = keyof typeof probes;

const survives = new Map<OptionalCall, boolean>();
let isFiltered: boolean | undefined;

/** Whether a seccomp filter may kill this process for the call instead of returning an error. */
export function filterMayKill(call: OptionalCall): boolean {
  isFiltered ??= process.platform === "linux" && hasUnknownFilter();
  return isFiltered && survives.get(call) !== true;
}

/**
 * Tries the call in a child process, once. It blocks, and the journal records a killed child, so use it only before serving
 * and where omitting the call does harm.
 */
export function probeFilter(call: OptionalCall): void {
  if (survives.has(call) || !filterMayKill(call)) return;
  const { status } = spawnSync("/bin/sh", ["-c", `ulimit -c 0; exec ${probes[call]}`], { stdio: "ignore" });
  survives.set(call, status !== null && status < notExecutedStatus);
}

function hasUnknownFilter(): boolean {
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
