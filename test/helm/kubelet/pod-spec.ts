/** The parts of the Pod API that the stand-in for the kubelet implements. */
import type { KubeObject } from "../../kubernetes/api-client.ts";

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

export interface ContainerSpec {
  readonly name: string;
  readonly image: string;
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly envFrom: readonly { readonly configMapRef?: Reference; readonly secretRef?: Reference }[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string; readonly readOnly?: boolean }[];
  readonly lifecycle?: { readonly preStop: { readonly sleep: { readonly seconds: number } } };
  readonly startupProbe?: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe: Probe;
  readonly terminationMessagePolicy: string;
  readonly securityContext: { readonly readOnlyRootFilesystem?: boolean };
}

interface Reference {
  readonly name: string;
}

export interface Volume {
  readonly name: string;
  readonly emptyDir?: object;
  readonly secret?: { readonly secretName: string; readonly defaultMode: number };
  readonly persistentVolumeClaim?: { readonly claimName: string };
}

interface Identity {
  readonly runAsUser: number;
  readonly runAsGroup: number;
  readonly fsGroup: number;
}

export interface Pod {
  readonly metadata: KubeObject["metadata"] & Required<Pick<KubeObject["metadata"], "name" | "namespace" | "uid">>;
  readonly spec: {
    readonly nodeName?: string;
    readonly containers: readonly ContainerSpec[];
    readonly volumes: readonly Volume[];
    readonly terminationGracePeriodSeconds: number;
    readonly securityContext: Partial<Identity>;
  };
  readonly status: {
    readonly podIP?: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly containerStatuses?: readonly { readonly restartCount: number }[];
  };
}

/** IDs that the pod omits are assigned as in OpenShift: a user without a name, in the root group. */
export function identityOf({ spec }: Pod): Identity {
  return { runAsUser: 1_000_680_000, runAsGroup: 0, fsGroup: 1_000_680_000, ...spec.securityContext };
}

export function pathOf({ metadata }: Pod, resource = "pods", name = metadata.name): string {
  return `/api/v1/namespaces/${metadata.namespace}/${resource}/${name}`;
}
