/** The kinds of objects that the tests write, each with its API path and a template. */
import type { KubeObject } from "./api-client.ts";

export interface Kind {
  /** The path of the collection. */
  readonly path: string;
  /** An object without metadata. */
  readonly template: Omit<KubeObject, "metadata">;
}

export const configMaps: Kind = {
  path: "/api/v1/namespaces/default/configmaps",
  template: { apiVersion: "v1", kind: "ConfigMap", data: { text: "some settings" } },
};

export const leases: Kind = {
  path: "/apis/coordination.k8s.io/v1/namespaces/default/leases",
  template: { apiVersion: "coordination.k8s.io/v1", kind: "Lease", spec: { holderIdentity: "somebody" } },
};

export const widgets: Kind = {
  path: "/apis/quorate.test/v1/namespaces/default/widgets",
  template: { apiVersion: "quorate.test/v1", kind: "Widget", spec: { size: 1 } },
};

/** The CustomResourceDefinition of {@link widgets}. */
export const widgetDefinition = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "widgets.quorate.test" },
  spec: {
    group: "quorate.test",
    scope: "Namespaced",
    names: { plural: "widgets", singular: "widget", kind: "Widget" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        schema: {
          openAPIV3Schema: {
            type: "object",
            properties: {
              spec: { type: "object", properties: { size: { type: "integer" }, text: { type: "string" } } },
            },
          },
        },
      },
    ],
  },
};
