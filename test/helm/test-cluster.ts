/** A control plane with the stand-in for the kubelet, and a namespace under the restricted pod security standard. */
import { join } from "node:path";
import { ControlPlane } from "../control-plane/control-plane.ts";
import { Kubelet } from "./kubelet/kubelet.ts";
import { createPodNetwork, removePodNetwork } from "./kubelet/pod-network.ts";
import { namespace } from "./release.ts";

const controllers = ["statefulset", "endpointslice", "pvc-protection", "disruption", "garbagecollector"];

export interface TestCluster {
  readonly plane: ControlPlane;
  readonly kubelet: Kubelet;
  readonly stop: () => Promise<void>;
}

export async function startTestCluster(): Promise<TestCluster> {
  await createPodNetwork();
  const plane = await ControlPlane.start({ controllers });
  const kubelet = new Kubelet(plane.api, join(plane.folder, "kubelet"));
  const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
  await plane.api.create("/api/v1/namespaces", { metadata: { name: namespace, labels } });
  const stop = async (): Promise<void> => {
    await kubelet.stop();
    await plane.stop();
    await removePodNetwork();
  };
  return { plane, kubelet, stop };
}
