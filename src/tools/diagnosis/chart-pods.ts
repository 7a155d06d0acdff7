/** Steps for a doctor that runs in a pod of the Helm chart, whose working directory is the member's volume. */
import type { Step } from "./types.ts";

export interface ChartPod {
  readonly kind: "chart";
  readonly name: string;
  readonly namespace: string;
}

export const kubectlMachine = "a machine with kubectl";
/** The only writable directory outside the member's volume is `/tmp`. */
export const podBackupDirectory = "/tmp/quorate-backups";

/** The names in the result need no quoting. */
export function chartPodAt(peerUrl: string | undefined): ChartPod | undefined {
  const match = /^https?:\/\/(([a-z\d][a-z\d-]*)-\d+)\.\2-peers\.([a-z\d][a-z\d-]*)\.svc\./.exec(peerUrl ?? "");
  return match === null ? undefined : { kind: "chart", name: match[1], namespace: match[3] };
}

export function kubectl({ namespace }: ChartPod, args: string): string {
  return `kubectl --namespace ${namespace} ${args}`;
}

export function downloadCommand(pod: ChartPod): string {
  return kubectl(pod, `cp --retries=3 ${pod.name}:${podBackupDirectory} quorate-backups`);
}

/** Moves a step to the machine that has its programs, or omits it: the image has neither kubectl nor system tools. */
export function relocated(step: Step): Step[] {
  const [program] = (step.commands.at(0) ?? "").split(" ");
  if (program === "kubectl") return [{ ...step, host: kubectlMachine }];
  // `ss` on a node does not list the ports of its pods.
  if (program === "ss") return [];
  return [["vmstat", "timedatectl"].includes(program) ? { ...step, host: `the node of ${step.host}` } : step];
}
