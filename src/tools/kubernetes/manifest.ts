/** Turns a stored object into a manifest that the API server accepts: in a served version, without what the cluster assigned. */
import { arrayAt, fieldAt, isObject, type Json, type JsonObject, stringAt } from "./json.ts";
import { messageNamed } from "./schema.ts";
import { inServedVersion } from "./served-version.ts";

type Path = readonly string[];

const annotation = (name: string): Path => ["metadata", "annotations", name];
const metadata = (...names: string[]): Path[] => names.map((name) => ["metadata", name]);

const neverSent = metadata(
  "creationTimestamp",
  "deletionGracePeriodSeconds",
  "deletionTimestamp",
  "generation",
  "managedFields",
  "selfLink",
);
/** The garbage collector deletes an object whose owners' UIDs no longer exist. */
const identity = metadata("uid", "resourceVersion", "ownerReferences");
/** A deletion adds the first two. The Job controller removes the third only from the Pods that it tracks. */
const transientFinalizers: readonly Json[] = ["foregroundDeletion", "orphan", "batch.kubernetes.io/job-tracking"];

const jobLabels = ["controller-uid", "job-name"].flatMap((name) => [name, `batch.kubernetes.io/${name}`]);

/**
 * Without `live`, the manifest is for `kubectl apply`, whether or not the object exists. With it, the manifest is for
 * `kubectl replace`: it has the UID and `resourceVersion` of `live`, so it fails if that object has changed.
 *
 * @param object - decoded and unmasked, with its `managedFields`.
 * @param live - the object that is to be replaced, with its `resourceVersion`.
 * @throws {Error} with the reason, if the object has no manifest or the manifest would lack data.
 */
export function manifestOf(object: JsonObject, live?: JsonObject): JsonObject {
  if (["apiVersion", "kind"].some((name) => stringAt(object, name) === "") || !stringAt(object, "metadata", "name")) {
    throw new Error("it is not an object of the Kubernetes API");
  }
  let manifest = inServedVersion(object);
  const isSame = live !== undefined && stringAt(live, "metadata", "uid") === stringAt(object, "metadata", "uid");
  if (!isSame && isKind(object, "v1", "Service")) manifest = withoutAllocations(manifest);
  // The status of a custom resource without that subresource is ordinary data.
  if (isBuiltIn(object)) manifest = withField(manifest, ["status"], undefined);
  for (const path of neverSent) manifest = withField(manifest, path, undefined);
  for (const path of [...identity, ...assignedFields(object)])
    manifest = withField(manifest, path, fieldAt(live, ...path));
  // kubectl apply writes its own. A replacement restores the earlier one, from which the next apply computes its deletions.
  if (live === undefined) {
    manifest = withField(manifest, annotation("kubectl.kubernetes.io/last-applied-configuration"), undefined);
  }
  const finalizers = arrayAt(object, "metadata", "finalizers").filter((name) => !transientFinalizers.includes(name));
  manifest = withField(manifest, ["metadata", "finalizers"], finalizers.length > 0 ? finalizers : undefined);
  // A bound claim cannot lose its volume, and a bound volume must not lose its claim.
  for (const path of bindingFields(object)) {
    manifest = withField(manifest, path, fieldAt(live, ...path) ?? fieldAt(manifest, ...path));
  }
  return manifest;
}

/** What the API server and the controllers set, and either reject or misread in another object. */
function assignedFields(object: JsonObject): Path[] {
  const paths: Path[] = isBuiltIn(object) || isSetByClient(object, "f:status") ? [] : [["status"]];
  if (isKind(object, "apps/v1", "Deployment")) paths.push(annotation("deployment.kubernetes.io/revision"));
  if (isKind(object, "apps/v1", "DaemonSet")) paths.push(annotation("deprecated.daemonset.template.generation"));
  if (isKind(object, "batch/v1", "Job") && fieldAt(object, "spec", "manualSelector") !== true) {
    paths.push(["spec", "selector"]);
    for (const label of jobLabels) {
      paths.push(["metadata", "labels", label], ["spec", "template", "metadata", "labels", label]);
    }
  }
  if (isKind(object, "v1", "Pod")) {
    paths.push(["spec", "ephemeralContainers"]);
    if (!isSetByClient(object, "f:spec", "f:nodeName")) paths.push(["spec", "nodeName"]);
  }
  if (bindingFields(object).length > 0) {
    paths.push(annotation("pv.kubernetes.io/bind-completed"), annotation("pv.kubernetes.io/bound-by-controller"));
    paths.push(["spec", "claimRef", "uid"], ["spec", "claimRef", "resourceVersion"]);
  }
  return paths;
}

function bindingFields(object: JsonObject): Path[] {
  if (isKind(object, "v1", "PersistentVolumeClaim")) return [["spec", "volumeName"]];
  return isKind(object, "v1", "PersistentVolume") ? [["spec", "claimRef"]] : [];
}

/** Another Service may have the allocated addresses and ports by now. Those that a client chose stay. */
function withoutAllocations(service: JsonObject): JsonObject {
  const isChosen = (...names: string[]): boolean => isSetByClient(service, "f:spec", ...names);
  const spec = { ...(service["spec"] as JsonObject | undefined) };
  if (spec["clusterIP"] !== "None" && !isChosen("f:clusterIP") && !isChosen("f:clusterIPs")) {
    delete spec["clusterIP"];
    delete spec["clusterIPs"];
  }
  if (!isChosen("f:healthCheckNodePort")) delete spec["healthCheckNodePort"];
  if (spec["ports"] !== undefined) {
    spec["ports"] = arrayAt(spec, "ports").map((port) => {
      const item = `k:${JSON.stringify({ port: fieldAt(port, "port"), protocol: fieldAt(port, "protocol") })}`;
      return isObject(port) && !isChosen("f:ports", item, "f:nodePort")
        ? withField(port, ["nodePort"], undefined)
        : port;
    });
  }
  return { ...service, spec };
}

/** Whether a request to the object itself set the field. The API server's allocations have no manager. */
function isSetByClient(object: JsonObject, ...fields: string[]): boolean {
  return arrayAt(object, "metadata", "managedFields").some(
    (entry) => stringAt(entry, "subresource") === "" && fieldAt(entry, "fieldsV1", ...fields) !== undefined,
  );
}

function isBuiltIn(object: JsonObject): boolean {
  return messageNamed(`${stringAt(object, "apiVersion")}.${stringAt(object, "kind")}`) !== undefined;
}

function isKind(object: JsonObject, apiVersion: string, kind: string): boolean {
  return object["apiVersion"] === apiVersion && object["kind"] === kind;
}

/** A copy with the field set. Undefined removes the field, and the parents that become empty. */
function withField(object: JsonObject, [name, ...rest]: Path, value: Json | undefined): JsonObject {
  if (fieldAt(object, name, ...rest) === value) return object;
  const { [name]: current, ...others } = object;
  const child = rest.length === 0 ? value : withField(isObject(current) ? current : {}, rest, value);
  const isEmpty = child === undefined || (rest.length > 0 && Object.keys(child ?? {}).length === 0);
  return isEmpty ? others : { ...object, [name]: child };
}
