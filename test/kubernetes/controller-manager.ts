/** Kubernetes' controller manager, with leader election and the controllers that carry out deletions. */
import { ServerProcess } from "../support/process.ts";
import { kubernetesProgram } from "./programs.ts";

export const controllerManagerLease =
  "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";

export function startControllerManager(kubeconfig: string): ServerProcess {
  return spawnControllerManager(kubeconfig, [
    "--controllers=namespace-controller,garbage-collector-controller",
    "--leader-elect-retry-period=1s",
    // The lease must outlast a restart of the API server on a busy machine.
    "--leader-elect-renew-deadline=4m",
    "--leader-elect-lease-duration=5m",
  ]);
}

export function spawnControllerManager(kubeconfig: string, flags: readonly string[]): ServerProcess {
  return ServerProcess.spawn({
    command: kubernetesProgram("kube-controller-manager"),
    flags: [`--kubeconfig=${kubeconfig}`, "--secure-port=0", ...flags],
    env: {},
    port: 0,
    peerUrl: "",
  });
}
