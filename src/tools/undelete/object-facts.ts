/** The few properties of a stored Kubernetes object that an undelete depends on. */
import { decodeValue } from "../kubernetes/decode.ts";
import { arrayAt, fieldAt, type Json, stringAt } from "../kubernetes/json.ts";
import { parseRegistryKey, type RegistryKey } from "../kubernetes/registry-key.ts";

export interface OwnerReference {
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

/** For an encrypted object, only the fields derived from its key are set; the others are empty. */
export interface ObjectFacts extends RegistryKey, OwnerReference {
  readonly isEncrypted: boolean;
  readonly created: string;
  /** It has a `deletionTimestamp`. */
  readonly isTerminating: boolean;
  readonly hasStatus: boolean;
  readonly owners: readonly OwnerReference[];
  /** A Service's cluster IPs and node ports, such as `cluster IP 10.96.0.7`. */
  readonly addresses: readonly string[];
  /** The volume of a PersistentVolumeClaim. */
  readonly volumeName: string;
  /** The claim of a PersistentVolume. */
  readonly claimUid: string;
  /** A PersistentVolume whose storage is deleted when its claim is gone. */
  readonly isReclaimed: boolean;
}

/** The API server maintains these itself. Old values would corrupt its address allocation or announce stopped servers. */
export const allocations: ReadonlySet<string> = new Set(["ranges", "ipaddresses", "masterleases", "peerserverleases"]);

export function isDisposable({ resource }: RegistryKey): boolean {
  return resource === "events" || allocations.has(resource);
}

/** @returns undefined unless both key and value are those of a Kubernetes object. */
export function inspectObject(
  key: string,
  value: Uint8Array,
  etcdPrefix: string,
): { readonly facts: ObjectFacts; readonly object: Json } | undefined {
  const location = parseRegistryKey(key, etcdPrefix);
  if (location === undefined) return undefined;
  const decoded = decodeValue(value);
  const object = "object" in decoded ? decoded.object : null;
  const isEncrypted = decoded.format === "encrypted";
  if (!isEncrypted && stringAt(object, "kind") === "") return undefined;
  const [metadata, spec] = [fieldAt(object, "metadata"), fieldAt(object, "spec")];
  const facts: ObjectFacts = {
    ...reference(object),
    ...location,
    uid: stringAt(metadata, "uid"),
    isEncrypted,
    created: stringAt(metadata, "creationTimestamp"),
    isTerminating: stringAt(metadata, "deletionTimestamp") !== "",
    hasStatus: fieldAt(object, "status") !== undefined,
    owners: arrayAt(metadata, "ownerReferences").map(reference),
    addresses: location.resource === "services/specs" ? addressesOf(spec) : [],
    volumeName: stringAt(spec, "volumeName"),
    claimUid: stringAt(spec, "claimRef", "uid"),
    isReclaimed: ["Delete", "Recycle"].includes(stringAt(spec, "persistentVolumeReclaimPolicy")),
  };
  return { facts, object };
}

function reference(object: Json): OwnerReference {
  const [kind, name, uid] = ["kind", "name", "uid"].map((field) => stringAt(object, field));
  return { group: stringAt(object, "apiVersion").replace(/\/?[^/]*$/, ""), kind, name, uid };
}

function addressesOf(spec: Json | undefined): string[] {
  const ips = [fieldAt(spec, "clusterIP"), ...arrayAt(spec, "clusterIPs")];
  const ports = [
    fieldAt(spec, "healthCheckNodePort"),
    ...arrayAt(spec, "ports").map((port) => fieldAt(port, "nodePort")),
  ];
  return [
    ...new Set(ips.flatMap((ip) => (typeof ip === "string" && ip !== "" && ip !== "None" ? `cluster IP ${ip}` : []))),
    ...new Set(ports.flatMap((port) => (typeof port === "number" && port > 0 ? `node port ${port}` : []))),
  ];
}
