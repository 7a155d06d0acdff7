/** The programs of a contender, and the CPU time and memory of a tool that runs to its end. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { peerPath, requireFile } from "../contenders.ts";
import type { Contender } from "../servers.ts";
import { noUsage, usageOf } from "../usage.ts";
import type { Measured, MemberUsage } from "./member.ts";

export interface Programs {
  readonly name: Contender["name"];
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: string;
}

interface Selection {
  readonly root: string;
  /** Directories with the three programs. */
  readonly quorate: string | undefined;
  readonly go: string | undefined;
  readonly contender: Contender["name"] | undefined;
}

/** quorate and, if it is installed, upstream etcd; or only the one that `--contender` names. */
export function programsOf({ root, quorate = join(root, "bin"), go, contender }: Selection): Programs[] {
  const upstream = (program: string): string => (go === undefined ? peerPath(root, `${program}37`) : join(go, program));
  const isUpstreamWanted = contender === "etcd" || go !== undefined || existsSync(upstream("etcd"));
  const names =
    contender === undefined ? (["quorate", ...(isUpstreamWanted ? ["etcd" as const] : [])] as const) : [contender];
  return names.map((name) => {
    const find = (program: string): string => requireFile(name === "etcd" ? upstream(program) : join(quorate, program));
    return { name, etcd: find("etcd"), etcdctl: find("etcdctl"), etcdutl: find("etcdutl") };
  });
}

/** Runs one command at a time. No other child may end meanwhile, because the kernel sums their CPU time. */
export class Tool implements Measured {
  readonly name = "tool";
  #child: ChildProcess | undefined;

  async run(command: string, args: readonly string[], exitCodeMax = 0): Promise<void> {
    const child = (this.#child = spawn(command, args, { stdio: ["ignore", "ignore", "pipe"] }));
    const [errors] = await Promise.all([text(child.stderr), once(child, "exit")]).finally(
      () => (this.#child = undefined),
    );
    if ((child.exitCode ?? Infinity) > exitCodeMax)
      throw new Error(`${command} ${args.join(" ")}: ${errors.slice(-1000)}`);
  }

  usage(): MemberUsage {
    const [user, system] = readFileSync("/proc/self/stat", "latin1").split(") ")[1].split(" ").slice(13, 15);
    const pid = this.#child?.pid;
    const running = pid === undefined || !existsSync(`/proc/${pid}`) ? noUsage : usageOf(pid);
    return { ...running, cpuSeconds: (Number(user) + Number(system)) / 100, diskReadBytes: NaN };
  }
}
