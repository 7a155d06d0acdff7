/** Builds `etcdctl` and `quorate` command lines that work in the user's shell. */
import type { ChartPod } from "./chart-pods.ts";
import { shellQuote } from "../../base/shell-quote.ts";
import { printableEndpoint } from "./text.ts";

/** What starts and stops a member. */
export type Supervisor =
  | { readonly kind: "systemd" | "systemd-user"; readonly unit: string }
  /** A static pod. */
  | { readonly kind: "kubeadm" }
  /** etcd is a part of the k3s process. */
  | { readonly kind: "distribution"; readonly unit: "k3s" }
  /** etcd is a static pod, which keeps running while the service restarts. */
  | { readonly kind: "distribution"; readonly unit: "rke2-server"; readonly dataDir: string }
  | ChartPod
  | { readonly kind: "other" };

/** The shell into which the user pastes commands. */
export interface Shell {
  /** Quoted connection flags, except `--endpoints` and those that variables set: a flag must not repeat a variable. */
  readonly flags: readonly string[];
  /** Quoted `NAME=VALUE` words for the variables that the shell may lack, except `ETCDCTL_ENDPOINTS`. */
  readonly variables?: readonly string[];
  /** Empty if they are the default, or if the shell has them in `ETCDCTL_ENDPOINTS`. */
  readonly endpoints: readonly string[];
  readonly hasEndpointsVariable: boolean;
  /** What this machine's files reveal about how the members run. */
  readonly supervisor: Supervisor | undefined;
  /** The pod of the Helm chart in which the shell runs. */
  readonly pod?: ChartPod | undefined;
}

export const plainShell: Shell = { flags: [], endpoints: [], hasEndpointsVariable: false, supervisor: undefined };

/** `-w table` would be fatal in a shell that has set the variable. */
export function asTable(command: string): string {
  return `ETCDCTL_WRITE_OUT=table ${command}`;
}

/** @param command - already quoted. @param endpoint - for a command that must reach particular members. */
export function connected(
  { shell }: { readonly shell: Shell },
  command: string,
  endpoint?: string | readonly string[],
): string {
  const endpoints = (endpoint === undefined ? shell.endpoints : [endpoint].flat()).map(printableEndpoint).join(",");
  const words =
    endpoints === ""
      ? [command]
      : shell.hasEndpointsVariable
        ? [`ETCDCTL_ENDPOINTS=${shellQuote(endpoints)}`, command]
        : [command, `--endpoints=${shellQuote(endpoints)}`];
  return [...(shell.variables ?? []), ...words, ...shell.flags].join(" ");
}
