/** Detects what started this process, and would restart it. */
import { readFileSync } from "node:fs";
import type { DescribeResponse } from "../../wire/gen/quoratepb/host.ts";

type Supervisor = Pick<DescribeResponse, "supervisor" | "unit">;

export interface ProcessFacts {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  readonly parentPid: number;
  /** The contents of `/proc/self/cgroup` and `/etc/hosts`. */
  readonly cgroups: string;
  readonly hosts: string;
  readonly peerCertFile: string;
}

/** Reads files synchronously, so call it before the member serves. */
export function detectSupervisor(peerCertFile: string): Supervisor {
  const [cgroups, hosts] = ["/proc/self/cgroup", "/etc/hosts"].map(readOrEmpty);
  const { env: environment, pid, ppid: parentPid } = process;
  return supervisorOf({ environment, pid, parentPid, cgroups, hosts, peerCertFile });
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

export function supervisorOf({ environment, pid, parentPid, cgroups, hosts, peerCertFile }: ProcessFacts): Supervisor {
  // A static pod that starts before the API server lacks the variable.
  const isPod = environment["KUBERNETES_SERVICE_HOST"] !== undefined || hosts.startsWith("# Kubernetes-managed");
  if (isPod) return { supervisor: peerCertFile.endsWith("/pki/etcd/peer.crt") ? "kubeadm" : "other", unit: "" };
  // Every descendant of a service, such as a cron job, has its cgroup and variables. Before systemd 248 only the parent differs.
  const mainPid = environment["SYSTEMD_EXEC_PID"];
  const isMain = mainPid === undefined ? parentPid === 1 && "INVOCATION_ID" in environment : mainPid === `${pid}`;
  const [, parents, unit] = /^(?:0:|\d+:name=systemd):(.*)\/([^/\n]+\.service)$/m.exec(cgroups) ?? [];
  if (!isMain || unit === undefined) return { supervisor: "other", unit: "" };
  return { supervisor: parents.includes("/user@") ? "systemd-user" : "systemd", unit };
}
