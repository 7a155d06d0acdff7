/** Private network and PID namespaces for other projects' tests: they reach no other host or process, and leave none running. */
import { spawnSync } from "node:child_process";

/** The arguments of `unshare` that precede the program. @param setup - commands of `ip` that configure the network. */
export function unshareArguments(setup: readonly string[] = []): string[] {
  const commands = ["link set lo up", ...setup].map((command) => `PATH="$PATH:/usr/sbin:/sbin" ip ${command}`);
  const user = process.getuid?.() === 0 ? [] : ["--map-root-user"];
  return [
    ...user,
    "--net",
    "--pid",
    "--mount-proc",
    "--kill-child",
    "sh",
    "-c",
    `${commands.join(" && ")} && "$@"`,
    "sh",
  ];
}

export function checkIsolation(): void {
  const { status, error, stderr } = spawnSync("unshare", [...unshareArguments(), "true"], { encoding: "utf8" });
  if (status === 0) return;
  throw new Error(`Linux namespaces and the programs unshare and ip are required: ${error?.message ?? stderr.trim()}`);
}
