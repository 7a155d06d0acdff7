/** The few properties of a stored Kubernetes object that an undelete depends on. */
import { decodeValue } from "../kubernetes/decode.ts";
import { arrayAt, fieldAt, type Json, stringAt } from "../kubernetes/json.ts";
import { type Layout, locateObject } from "../kubernetes/layout.ts";
import type { RegistryKey } from "../kubernetes/registry-key.ts";

export interface OwnerReference {
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

export interface Address {
  readonly kind: "cluster IP" | "node port";
  readonly value: string;
}

export const addressText = ({ kind, value }: Address): string => `${kind} ${value}`;

/** For an encrypted object, only the fields derived from its key are set; the others are empty. */
export interface ObjectFacts extends RegistryKey, OwnerReference {
  readonly isEncrypted: boolean;
  readonly created: string;
  /** It has a `deletionTimestamp`. */
  readonly isTerminating: boolean;
  readonly hasStatus: boolean;
  readonly owners: readonly OwnerReference[];
  /** A Service's cluster IPs and node ports. */
  readonly addresses: readonly Address[];
  /** The volume of a PersistentVolumeClaim. */
  readonly volumeName: string;
  /** The claim of a PersistentVolume. */
  readonly claimUid: string;
  /** A PersistentVolume whose storage is deleted when its claim is gone. */
  readonly isReclaimed: boolean;
  /** The ServiceAccount of a token Secret. The UID is empty until the token controller has filled in the Secret. */
  readonly account: { readonly name: string; readonly uid: string } | undefined;
}

/** The API server maintains these itself. Old values would corrupt its address allocation or announce stopped servers. */
export const allocations: ReadonlySet<string> = new Set(["ranges", "ipaddresses", "masterleases", "peerserverleases"]);

/** The controller of a recreated owner has made its own objects of these resources; the old ones would be surplus. */
export const generatedResources: readonly string[] = [
  "controllerrevisions",
  "endpointslices",
  "jobs",
  "replicasets",
  "pods",
];

export function isDisposable({ resource }: RegistryKey): boolean {
  return resource === "events" || allocations.has(resource);
}

/** @returns undefined unless both key and value are those of a Kubernetes object. */
export function inspectObject(
  key: string,
  value: Uint8Array,
  layout: Layout,
): { readonly facts: ObjectFacts; readonly object: Json } | undefined {
  const location = locateObject(key, value, layout);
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
    account: location.resource === "secrets" ? accountOf(object) : undefined,
  };
  return { facts, object };
}

function reference(object: Json): OwnerReference {
  const [kind, name, uid] = ["kind", "name", "uid"].map((field) => stringAt(object, field));
  return { group: stringAt(object, "apiVersion").replace(/\/?[^/]*$/, ""), kind, name, uid };
}

function accountOf(secret: Json): ObjectFacts["account"] {
  if (stringAt(secret, "type") !== "kubernetes.io/service-account-token") return undefined;
  const [name, uid] = ["name", "uid"].map((field) =>
    stringAt(secret, "metadata", "annotations", `kubernetes.io/service-account.${field}`),
  );
  return { name, uid };
}

function addressesOf(spec: Json | undefined): Address[] {
  const ips = [fieldAt(spec, "clusterIP"), ...arrayAt(spec, "clusterIPs")];
  const ports = [
    fieldAt(spec, "healthCheckNodePort"),
    ...arrayAt(spec, "ports").map((port) => fieldAt(port, "nodePort")),
  ];
  const addresses = (kind: Address["kind"], values: readonly unknown[]): Address[] =>
    [...new Set(values)].map((value) => ({ kind, value: String(value) }));
  return [
    ...addresses(
      "cluster IP",
      ips.filter((ip) => typeof ip === "string" && ip !== "" && ip !== "None"),
    ),
    ...addresses(
      "node port",
      ports.filter((port) => Number.isSafeInteger(port) && Number(port) > 0),
    ),
  ];
}
