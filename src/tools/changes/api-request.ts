/**
 * The request to the API server that reverts an existing object. It carries the live UID and `resourceVersion`, so it fails if the
 * object has changed. It is meant for kubectl's `--raw`: `kubectl delete` has no flag for preconditions, and `kubectl replace`
 * overwrites the last-applied-configuration annotation with the whole manifest, which breaks the next `kubectl apply`.
 */
import { keyText, type Scope } from "../history/scope.ts";
import { fieldAt, isObject, type JsonObject, stringAt } from "../kubernetes/json.ts";
import { isOfOtherServer, locateObject } from "../kubernetes/layout.ts";
import { manifestOf } from "../kubernetes/manifest.ts";
import { groupResourceAt } from "../kubernetes/resources.ts";
import type { Version } from "./version.ts";

export interface ApiRequest {
  readonly verb: "replace" | "delete";
  /** With its query. */
  readonly path: string;
  /** Not masked. */
  readonly body: JsonObject;
}

export const revertManager = "quorate-revert";

/** @param target - undefined deletes the object. @throws {Error} with the reason, if there is no such request. */
export function apiRequestFor(target: Version | undefined, live: Version, scope: Scope): ApiRequest {
  if (live.object === undefined) throw new Error("its value is no Kubernetes object now");
  if (target !== undefined && target.object === undefined) throw new Error("its value was no Kubernetes object");
  const location = locateObject(keyText(live.kv.key), live.kv.value, scope);
  if (location === undefined) throw new Error("it belongs to another cluster; select that with --etcd-prefix");
  const known = isOfOtherServer(location) ? undefined : groupResourceAt(location.resource);
  const resourceVersion = String(live.kv.modRevision);
  const metadata = fieldAt(live.object, "metadata");
  const current = { ...live.object, metadata: { ...(isObject(metadata) && metadata), resourceVersion } };
  const manifest = manifestOf(target?.object ?? current, current);
  const apiVersion = stringAt(manifest, "apiVersion");
  const [namespace, name] = ["namespace", "name"].map((field) => stringAt(metadata, field));
  const segments = [
    apiVersion.includes("/") ? "apis" : "api",
    ...apiVersion.split("/"),
    ...(namespace === "" ? [] : ["namespaces", namespace]),
    known?.plural ?? pluralOf(stringAt(manifest, "kind")),
    name,
  ];
  if (segments.some((segment) => /^\.{0,2}$|[/%]/.test(segment))) throw new Error("its name is not valid in a URL");
  const path = `/${segments.map(encodeURIComponent).join("/")}`;
  if (target !== undefined) return { verb: "replace", path: `${path}?fieldManager=${revertManager}`, body: manifest };
  const preconditions = { uid: stringAt(metadata, "uid"), resourceVersion };
  // The default for Jobs and ReplicationControllers would orphan their Pods.
  const body = { apiVersion: "v1", kind: "DeleteOptions", propagationPolicy: "Background", preconditions };
  return { verb: "delete", path, body };
}

/** Kubernetes' convention. If a resource departs from it, the request fails and changes nothing. */
function pluralOf(kind: string): string {
  return `${kind
    .toLowerCase()
    .replace(/(?<![aeiou])y$/, "ie")
    .replace(/(s|x|ch|sh)$/, "$1e")}s`;
}
