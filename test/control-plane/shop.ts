/** A namespace with workloads, configuration, a volume claim and custom resources, and ways to compare it over time. */
import type { KubeObject } from "../kubernetes/api-client.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { eventually } from "../support/eventually.ts";
import type { ControlPlane } from "./control-plane.ts";

export const widgetDefinition = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "widgets.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { plural: "widgets", singular: "widget", kind: "Widget" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      },
    ],
  },
};

/** API group path → resources. */
const resources = {
  "api/v1": ["pods", "services", "endpoints", "configmaps", "secrets", "serviceaccounts", "persistentvolumeclaims"],
  "apis/apps/v1": ["deployments", "replicasets", "statefulsets", "controllerrevisions"],
  "apis/batch/v1": ["jobs", "cronjobs"],
  "apis/discovery.k8s.io/v1": ["endpointslices"],
  "apis/rbac.authorization.k8s.io/v1": ["roles"],
  "apis/example.com/v1": ["widgets"],
};

export interface ShopSize {
  /** Pods of the large Deployment. */
  readonly pods: number;
  /** Further Deployments, each with three Pods and a Service. */
  readonly services: number;
  readonly configMaps: number;
}

export function ownedBy({ apiVersion, kind, metadata: { name, uid } }: KubeObject): object {
  return { apiVersion, kind, name, uid };
}

/** Creates the namespace, and waits until the controllers have created all Pods. */
export async function createShop(plane: ControlPlane, namespace: string, size: ShopSize): Promise<void> {
  await plane.api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition);
  await plane.api.create("/api/v1/namespaces", { metadata: { name: namespace } });
  const widget = await retryUntil("widgets are served", () =>
    plane.api.do("POST", `/apis/example.com/v1/namespaces/${namespace}/widgets`, {
      apiVersion: "example.com/v1",
      kind: "Widget",
      metadata: { name: "gear", finalizers: ["example.com/cleanup"] },
      spec: { teeth: 12, ratio: 0.5, tags: ["é", "no"] },
    }),
  );
  const template = (app: string, more = {}): object => ({
    metadata: { labels: { app } },
    spec: {
      securityContext: { runAsUser: 0 },
      containers: [
        {
          name: "main",
          image: "example.invalid/app",
          resources: { limits: { memory: "64Mi" } },
          readinessProbe: { httpGet: { port: "http" } },
          ports: [{ name: "http", containerPort: 8080 }],
        },
      ],
      ...more,
    },
  });
  const object = (apiVersion: string, kind: string, name: string, fields: object): object => ({
    apiVersion,
    kind,
    metadata: { name },
    ...fields,
  });
  const workload = (kind: string, app: string, replicas: number, more = {}): object =>
    object("apps/v1", kind, app, {
      spec: { replicas, selector: { matchLabels: { app } }, template: template(app), ...more },
    });
  const job = { template: template("batch", { restartPolicy: "Never" }) };
  const items = [
    workload("Deployment", "large", size.pods),
    workload("StatefulSet", "db", 3, { podManagementPolicy: "Parallel" }),
    ...Array.from({ length: size.services }, (_, index) => [
      workload("Deployment", `app-${index}`, 3),
      object("v1", "Service", `app-${index}`, { spec: { selector: { app: `app-${index}` }, ports: [{ port: 80 }] } }),
    ]).flat(),
    object("batch/v1", "Job", "migrate", { spec: job }),
    object("batch/v1", "CronJob", "report", {
      spec: { schedule: "@daily", suspend: true, jobTemplate: { spec: job } },
    }),
    object("v1", "Secret", "login", { stringData: { password: "hunter2" } }),
    object("v1", "Secret", "", {
      metadata: { name: "owned", ownerReferences: [ownedBy(widget)] },
      stringData: { a: "b" },
    }),
    object("v1", "ConfigMap", "", { metadata: { name: "owned", ownerReferences: [ownedBy(widget)] } }),
    object("v1", "PersistentVolumeClaim", "data", {
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
    }),
    object("v1", "PersistentVolume", `${namespace}-data`, {
      spec: {
        accessModes: ["ReadWriteOnce"],
        capacity: { storage: "1Gi" },
        hostPath: { path: "/data" },
        claimRef: { namespace, name: "data" },
      },
    }),
    object("rbac.authorization.k8s.io/v1", "Role", "reader", {
      rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["get"] }],
    }),
  ];
  await plane.kubectl(
    ["apply", "--validate=false", "-n", namespace, "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
  const names = Array.from({ length: size.configMaps }, (_, index) => `settings-${index}`);
  const core = `/api/v1/namespaces/${namespace}`;
  await Promise.all(
    names.map((name) => plane.api.create(`${core}/configmaps`, { metadata: { name }, data: { name } })),
  );
  const expected = {
    pods: size.pods + 3 * size.services + 4,
    endpoints: size.services,
    endpointslices: size.services,
    serviceaccounts: 1,
  };
  await pollUntil("the controllers have created their objects", async () => {
    const keys = Object.keys(await inventory(plane, namespace));
    const hasAll = Object.entries(expected).every(
      ([resource, count]) => keys.filter((key) => key.startsWith(`${resource}/`)).length === count,
    );
    return hasAll && (await plane.api.do("GET", `${core}/persistentvolumeclaims/data`)).status?.["phase"] === "Bound";
  });
}

/** Polls once a second, because each attempt lists many objects. */
export function pollUntil<T>(what: string, attempt: () => Promise<T>): Promise<Exclude<T, false>> {
  return eventually(what, attempt, { limitMs: 300_000, pauseMs: 1000 });
}

/**
 * The fields that an undelete must preserve, by `resource/name`. The creation time distinguishes a restored object from
 * a replacement.
 */
export async function inventory(plane: ControlPlane, namespace: string): Promise<Record<string, object>> {
  const found: Record<string, object> = {};
  for (const [group, names] of Object.entries(resources)) {
    for (const resource of names) {
      for (const { metadata, data, spec } of (await plane.api.list(`/${group}/namespaces/${namespace}/${resource}`))
        .items) {
        const { creationTimestamp, ownerReferences = [] } = metadata as {
          creationTimestamp: string;
          ownerReferences?: { name: string }[];
        };
        const { deletionTimestamp, finalizers } = metadata;
        const owners = ownerReferences.map(({ name }) => name);
        found[`${resource}/${metadata.name}`] = {
          creationTimestamp,
          deletionTimestamp,
          finalizers,
          owners,
          data,
          clusterIP: spec?.["clusterIP"],
        };
      }
    }
  }
  return found;
}

/**
 * Deletes the namespace in steps: waits until only the Widget is left, runs `whileHeld`, then removes the Widget's
 * finalizer.
 */
export async function deleteShop(
  plane: ControlPlane,
  namespace: string,
  whileHeld?: () => Promise<void>,
): Promise<void> {
  const path = `/apis/example.com/v1/namespaces/${namespace}/widgets/gear`;
  await plane.api.do("DELETE", `/api/v1/namespaces/${namespace}`);
  await pollUntil("only the Widget is left", async () => Object.keys(await inventory(plane, namespace)).length === 1);
  await whileHeld?.();
  const widget = await pollUntil("the Widget is terminating", async () => {
    const current = await plane.api.do("GET", path);
    return current.metadata.deletionTimestamp !== undefined && current;
  });
  await plane.api.do("PUT", path, { ...widget, metadata: { ...widget.metadata, finalizers: [] } });
  await pollUntil(
    "the namespace is gone",
    async () => (await plane.api.call("GET", `/api/v1/namespaces/${namespace}`)).status === 404,
  );
}

/**
 * Makes the garbage collector examine objects again, by giving each a second owner that does not exist. It removes that
 * reference from an object with a valid owner, and deletes an object whose owner it has cached as absent.
 */
export async function provokeCollector(plane: ControlPlane, namespace: string): Promise<void> {
  const absent = { apiVersion: "v1", kind: "ConfigMap", name: "absent", uid: "00000000-0000-4000-8000-000000000000" };
  const patch = JSON.stringify([{ op: "add", path: "/metadata/ownerReferences/-", value: absent }]);
  const owned = Object.keys(await inventory(plane, namespace)).filter((key) =>
    /^replicasets\/|\/owned$|\/db-0$/.test(key),
  );
  await plane.kubectl(["patch", "-n", namespace, "--type=json", "-p", patch, ...owned]);
  await pollUntil(
    "the collector has examined them",
    async () => !JSON.stringify(await inventory(plane, namespace)).includes('"absent"'),
  );
}
