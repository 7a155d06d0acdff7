/**
 * Where a cluster's objects are. Other API servers may share the store with kube-apiserver, each below a prefix of its own, as
 * OpenShift's do below `/openshift.io`. Applications may share it too, so there only the value shows that a key is an object's.
 */
import { decodeValue } from "./decode.ts";
import { stringAt } from "./json.ts";
import { parseRegistryKey, type RegistryKey } from "./registry-key.ts";

export interface Layout {
  /** kube-apiserver's `--etcd-prefix`. */
  readonly etcdPrefix: string;
  /** Prefixes without objects of this cluster, such as those of other clusters. The empty one excludes all but `etcdPrefix`. */
  readonly foreignPrefixes: readonly string[];
}

/** A store in which only kube-apiserver has objects. */
export const soleLayout = (etcdPrefix: string): Layout => ({ etcdPrefix, foreignPrefixes: [""] });

/** Calico's objects look like those of an API server, but its controllers derive them from Kubernetes' objects. */
const calicoPrefix = "/calico";
/** `oauth/clients/NAME`, for example, is cluster-scoped. */
const openShiftOauth = "/openshift.io/oauth/";

/**
 * What the key alone suggests. The resource of another API server is the whole start of the key, with its leading slash.
 * Below a prefix of several segments, such a key may be cluster-scoped although it seems to have a namespace.
 */
export function placeOf(key: string, { etcdPrefix, foreignPrefixes }: Layout): RegistryKey | undefined {
  const isBelow = (prefix: string): boolean => key.startsWith(`${prefix}/`);
  if (foreignPrefixes.some((prefix) => prefix.length > etcdPrefix.length && isBelow(prefix))) return undefined;
  const own = parseRegistryKey(key, etcdPrefix);
  if (own !== undefined) return own;
  if (!isBelow(etcdPrefix) && (isBelow(calicoPrefix) || foreignPrefixes.some(isBelow))) return undefined;
  const segments = key.split("/");
  if (segments[0] !== "" || segments.length < 4) return undefined;
  const name = segments.pop()!;
  const namespace = segments.length > 3 && !key.startsWith(openShiftOauth) ? segments.pop()! : "";
  return { resource: segments.join("/"), namespace, name };
}

export const isOfOtherServer = ({ resource }: RegistryKey): boolean => resource.startsWith("/");

/** Like {@link placeOf}, but the value must confirm a key of another API server. */
export function locateObject(key: string, value: Uint8Array, layout: Layout): RegistryKey | undefined {
  const place = placeOf(key, layout);
  if (place === undefined || !isOfOtherServer(place)) return place;
  const decoded = decodeValue(value);
  if (!("object" in decoded)) return decoded.format === "encrypted" ? place : undefined;
  const [name, namespace, uid] = ["name", "namespace", "uid"].map((it) => stringAt(decoded.object, "metadata", it));
  // Only an API server writes protobuf with this envelope, even if the fields of the kind are unknown.
  if (name === "" && decoded.format === "protobuf") return place;
  if (name !== place.name || uid === "") return undefined;
  if (namespace === place.namespace) return place;
  return namespace === "" ? { resource: `${place.resource}/${place.namespace}`, namespace, name } : undefined;
}
