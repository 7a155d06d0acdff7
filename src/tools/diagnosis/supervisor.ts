/** How a member runs, and the commands that start it, restart it and show its server log. */
import { chartPodAt, kubectl } from "./chart-pods.ts";
import type { Observation, ObservedMember } from "./observation.ts";
import type { Supervisor } from "./shell.ts";
import { shellQuote } from "../../base/shell-quote.ts";

/** A command is absent if the supervisor is unknown. */
export interface Controls {
  readonly log?: string;
  readonly start?: string;
  readonly restart?: string;
  /** Restarts the member where `restart` restarts only the service that manages its pod. */
  readonly restartPod?: string;
  /** Where the member's flags are set. */
  readonly configuration: string;
}

/** A member that does not report it is assumed to run like the voters, or else as this machine's files suggest. */
export function supervisorOf(member: ObservedMember, { members, shell }: Observation): Supervisor {
  const pod = shell.pod && chartPodAt(member.peerUrls.at(0) ?? member.endpoint);
  if (pod !== undefined) return pod;
  // A learner among upstream voters may be a trial, which is set up separately. Its machine may run a voter too.
  const voters = members.filter(({ isLearner }) => !isLearner);
  if (member.isLearner && voters.every(({ host }) => host === undefined))
    return reportedBy(member) ?? { kind: "other" };
  const reported = voters.flatMap((one) => {
    const supervisor = reportedBy(one);
    return supervisor === undefined ? [] : [{ name: one.name, supervisor }];
  });
  const { supervisor: first } = reported.at(0) ?? {};
  // A unit that is named after a member is not its peer's.
  const isShared = reported.every(
    ({ name, supervisor }) =>
      JSON.stringify(supervisor) === JSON.stringify(first) &&
      !("unit" in supervisor && name !== "etcd" && supervisor.unit.includes(name)),
  );
  const known = reportedBy(member) ?? (isShared ? first : { kind: "other" });
  if (known !== undefined && known.kind !== "other") return known;
  // A member can tell that systemd did not start it, but not always that a kubelet did.
  return (known !== undefined && shell.supervisor?.kind === "systemd" ? known : shell.supervisor) ?? { kind: "other" };
}

function reportedBy({ host }: ObservedMember): Supervisor | undefined {
  if (host === undefined) return undefined;
  const { supervisor: kind, unit } = host;
  if (kind === "systemd" || kind === "systemd-user") return { kind, unit };
  return { kind: kind === "kubeadm" ? kind : "other" };
}

export function controlsOf(supervisor: Supervisor): Controls {
  if (supervisor.kind === "other") return { configuration: "its flags" };
  if (supervisor.kind === "chart") {
    return {
      log: kubectl(supervisor, `logs --tail 50 ${supervisor.name}`),
      start: kubectl(supervisor, `describe pod/${supervisor.name}`),
      restart: kubectl(supervisor, `delete pod/${supervisor.name}`),
      configuration: "the chart's values (flags go in extraArgs)",
    };
  }
  if (supervisor.kind === "kubeadm") {
    return {
      log: etcdPodLog("crictl"),
      start: "systemctl start kubelet",
      restart: restartStaticPod("etcd"),
      configuration: "/etc/kubernetes/manifests/etcd.yaml",
    };
  }
  const scope = supervisor.kind === "systemd-user" ? " --user" : "";
  const unit = shellQuote(supervisor.unit);
  const service = {
    log: `journalctl${scope} --unit ${unit} --lines 50 --no-pager`,
    start: `systemctl${scope} start ${unit}`,
    restart: `systemctl${scope} restart ${unit}`,
    configuration: `the ${supervisor.kind === "distribution" ? "etcd-arg setting" : "configuration"} of ${unit}`,
  };
  if (!("dataDir" in supervisor)) return service;
  // RKE2's crictl is not on the PATH, and its containerd has k3s's socket: https://docs.rke2.io/reference/logging
  const program = shellQuote(`${supervisor.dataDir}/bin/crictl`);
  const crictl = `${program} --runtime-endpoint unix:///run/k3s/containerd/containerd.sock`;
  return { ...service, log: etcdPodLog(crictl), restartPod: restartStaticPod("etcd", crictl) };
}

function etcdPodLog(crictl: string): string {
  return `${crictl} ps --all --latest --quiet --name '^etcd$' | xargs -r ${crictl} logs --tail 50`;
}

/** The kubelet starts a stopped container again. */
export function restartStaticPod(container: string, crictl = "crictl"): string {
  return `${crictl} ps --quiet --name '^${container}$' | xargs -r ${crictl} stop --timeout 30`;
}
