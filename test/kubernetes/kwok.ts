/** kwok simulates nodes and their kubelets using client-go: pods become ready, and disappear when they are deleted. */
import { ServerProcess } from "../support/process.ts";
import { kubernetesProgram } from "./programs.ts";

/** @param folder - used as `HOME`, so that the user's own kwok configuration is ignored. */
export function startKwok(kubeconfig: string, folder: string, flags: readonly string[] = []): ServerProcess {
  return ServerProcess.spawn({
    command: kubernetesProgram("kwok"),
    flags: [
      `--kubeconfig=${kubeconfig}`,
      `--config=${kubernetesProgram("kwok-stages.yaml")}`,
      "--manage-all-nodes",
      ...flags,
    ],
    env: { HOME: folder },
    port: 0,
    peerUrl: "",
  });
}
