/** An API server judges the manifests in test/control-plane/names-and-manifests.test.ts. */
import { expect, test } from "vitest";
import type { JsonObject } from "./json.ts";
import { manifestOf } from "./manifest.ts";

const lastApplied = { "kubectl.kubernetes.io/last-applied-configuration": "{}" };

function object(apiVersion: string, kind: string, fields: JsonObject, metadata: JsonObject = {}): JsonObject {
  return { apiVersion, kind, metadata: { name: "a", ...metadata }, ...fields };
}

test("the last state of a deleted, owned object has a manifest that is not deleted again", () => {
  const metadata = {
    uid: "1",
    resourceVersion: "7",
    deletionTimestamp: "2027-01-01T00:00:00Z",
    ownerReferences: [{ uid: "2" }],
    finalizers: ["foregroundDeletion", "example.com/keep"],
    annotations: lastApplied,
  };
  const manifest = manifestOf(object("apps/v1", "ReplicaSet", { status: { replicas: 1 } }, metadata));
  expect(manifest).toEqual(object("apps/v1", "ReplicaSet", {}, { finalizers: ["example.com/keep"] }));
});

test("a replacement has the live object's identity and generated selector, and the earlier annotations", () => {
  const job = (uid: string, parallelism: number, metadata: JsonObject, fields = {}): JsonObject =>
    object(
      "batch/v1",
      "Job",
      { spec: { parallelism, selector: { matchLabels: { uid } } }, ...fields },
      { uid, ...metadata },
    );
  const live = job("2", 9, { resourceVersion: "8" }, { status: { "#99": 1 } });
  expect(manifestOf(job("1", 1, { annotations: lastApplied }), live)).toEqual(
    job("2", 1, { resourceVersion: "8", annotations: lastApplied }),
  );
});

test("a Service loses its allocated address and ports, and keeps those that a client chose", () => {
  const fieldsV1 = { "f:spec": { "f:ports": { 'k:{"port":1,"protocol":"TCP"}': { "f:nodePort": {} } } } };
  const ports = [1, 2].map((port) => ({ port, protocol: "TCP", nodePort: 30_000 + port }));
  const service = object(
    "v1",
    "Service",
    { spec: { clusterIP: "10.0.0.9", ports } },
    { managedFields: [{ fieldsV1 }] },
  );
  expect(manifestOf(service)["spec"]).toEqual({ ports: [ports[0], { port: 2, protocol: "TCP" }] });
});

test("a kind that is stored in its beta version gets the version in which it was written", () => {
  const inVersion = (apiVersion: string): unknown =>
    manifestOf(object("networking.k8s.io/v1beta1", "ServiceCIDR", {}, { managedFields: [{ apiVersion }] }))[
      "apiVersion"
    ];
  for (const version of ["networking.k8s.io/v1", "networking.k8s.io/v1beta1"]) expect(inVersion(version)).toBe(version);
});

test("a field of a newer release is dropped if it is empty, and otherwise prevents the manifest", () => {
  const pod = (value: string): JsonObject => object("v1", "Pod", { spec: { hostname: "h", "#99": value } });
  expect(manifestOf(pod(""))["spec"]).toEqual({ hostname: "h" });
  expect(() => manifestOf(pod("x"))).toThrow("does not know the field spec.#99");
  expect(() => manifestOf(object("route.openshift.io/v1", "Route", { "#2": "x" }))).toThrow("cannot decode");
});
