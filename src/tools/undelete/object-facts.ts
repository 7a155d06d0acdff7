/** The few properties of a stored Kubernetes object that an undelete depends on. */
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { keyText, type Scope } from "../history/scope.ts";
import { decodeStored } from "../kubernetes/decode.ts";
import { arrayAt, fieldAt, type Json, stringAt } from "../kubernetes/json.ts";
import { isOfOtherServer, type Layout, locateObject } from "../kubernetes/layout.ts";
import type { RegistryKey } from "../kubernetes/registry-key.ts";
import { builtInResources, definitionsPath } from "../kubernetes/resources.ts";
import { type Address, addressesOf, calledServicesOf, deviceClaimsOf, podCidrsOf } from "./requirements.ts";
import { type Definition, definitionOf, type StoredForm, storedFormOf, unencrypted } from "./stored-form.ts";

export type Reading = Layout & Pick<Scope, "decryptor">;

export interface OwnerReference {
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

/** For an opaque object, only the fields derived from its key are set; the others are empty. */
export interface ObjectFacts extends RegistryKey, OwnerReference {
  /** The revision that wrote the value. */
  readonly revision: bigint;
  readonly form: StoredForm;
  /** Its bytes cannot be changed. */
  readonly isEncrypted: boolean;
  /** It is encrypted, and was not decrypted. */
  readonly isOpaque: boolean;
  /** The field manager that last wrote more than its status, and when. */
  readonly lastWrite: { readonly manager: string; readonly time: string } | undefined;
  readonly created: string;
  /** It has a `deletionTimestamp`. */
  readonly isTerminating: boolean;
  readonly hasStatus: boolean;
  readonly owners: readonly OwnerReference[];
  /** A Service's cluster IPs and node ports. */
  readonly addresses: readonly Address[];
  readonly podCidrs: readonly string[];
  readonly calledServices: readonly string[];
  readonly deviceClaims: readonly string[];
  /** A ResourceClaim with devices, or a VolumeAttachment that is attached. Nothing checks that status again. */
  readonly isAllocated: boolean;
  readonly definition: Definition | undefined;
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

const workloads = new Set([
  "deployments",
  "replicasets",
  "statefulsets",
  "daemonsets",
  "cronjobs",
  "jobs",
  "controllers",
]);

export const isCustom = (place: RegistryKey): boolean =>
  !isOfOtherServer(place) && place.resource.includes(".") && !/^api\w+\.k8s\.io\//.test(place.resource);

/** Whether objects of the resource usually own others. */
export const mayOwn = (place: RegistryKey): boolean =>
  workloads.has(place.resource) || isCustom(place) || isOfOtherServer(place);

/** The path of a custom resource's definition below the `--etcd-prefix`. */
export const definitionPath = ({ resource }: RegistryKey): string =>
  `${definitionsPath}/${resource.split("/").reverse().join(".")}`;

/** The resource that a definition defines. */
export const instancesPath = ({ name }: RegistryKey): string => name.replace(/^([^.]*)\.(.*)$/, "$2/$1");

/** What the key of an opaque object shows of it as an owner: the kind of a built-in object, or the group of a custom one. */
export function opaqueIdentity(place: RegistryKey): string {
  const { resource, namespace, name } = place;
  const kind = builtInResources().find(({ path }) => path === resource)?.singulars[0];
  return `opaque ${namespace}/${kind ?? (isCustom(place) ? resource.split("/")[0] : "")}/${name}`;
}

/** Each {@link opaqueIdentity} that may be the owner of an object in the namespace. */
export function opaqueIdentities(namespace: string, { group, kind, name }: OwnerReference): string[] {
  return [namespace, ""].flatMap((scope) =>
    [kind.toLowerCase(), group || [], ""].flat().map((type) => `opaque ${scope}/${type}/${name}`),
  );
}

export function isDisposable({ resource }: RegistryKey): boolean {
  return resource === "events" || allocations.has(resource);
}

const none: readonly never[] = [];

/** @returns undefined unless both key and value are those of a Kubernetes object. */
export function inspectObject(
  kv: Pick<KeyValue, "key" | "value" | "modRevision">,
  reading: Reading,
): { readonly facts: ObjectFacts; readonly object: Json } | undefined {
  const location = locateObject(keyText(kv.key), kv.value, reading);
  if (location === undefined) return undefined;
  const { resource } = location;
  const decoded = decodeStored(kv, reading.decryptor);
  const object = "object" in decoded ? decoded.object : null;
  const form = storedFormOf(decoded);
  const isOpaque = decoded.format === "encrypted";
  if (!isOpaque && form.kind === "") return undefined;
  const [metadata, spec] = [fieldAt(object, "metadata"), fieldAt(object, "spec")];
  const facts: ObjectFacts = {
    ...reference(object),
    ...location,
    uid: stringAt(metadata, "uid"),
    revision: kv.modRevision,
    form,
    isEncrypted: form.encryption !== unencrypted,
    isOpaque,
    lastWrite: lastWriteOf(metadata),
    created: stringAt(metadata, "creationTimestamp"),
    isTerminating: stringAt(metadata, "deletionTimestamp") !== "",
    hasStatus: fieldAt(object, "status") !== undefined,
    owners: arrayAt(metadata, "ownerReferences").map(reference),
    addresses: resource === "services/specs" ? addressesOf(spec) : none,
    podCidrs: resource === "minions" ? podCidrsOf(spec) : none,
    calledServices: location.namespace === "" ? calledServicesOf(resource, object) : none,
    deviceClaims: resource === "pods" ? deviceClaimsOf(object) : none,
    isAllocated:
      (resource === "resourceclaims" && (fieldAt(object, "status", "allocation") ?? null) !== null) ||
      (resource === "volumeattachments" && fieldAt(object, "status", "attached") === true),
    definition: resource === definitionsPath ? definitionOf(object) : undefined,
    volumeName: stringAt(spec, "volumeName"),
    claimUid: stringAt(spec, "claimRef", "uid"),
    isReclaimed: ["Delete", "Recycle"].includes(stringAt(spec, "persistentVolumeReclaimPolicy")),
    account: resource === "secrets" ? accountOf(object) : undefined,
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

function lastWriteOf(metadata: Json | undefined): ObjectFacts["lastWrite"] {
  const entries = arrayAt(metadata, "managedFields").filter((entry) => stringAt(entry, "subresource") !== "status");
  const writes = entries.map((entry) => ({ manager: stringAt(entry, "manager"), time: stringAt(entry, "time") }));
  const [last, previous] = writes.sort((a, b) => (a.time < b.time ? 1 : -1));
  // Times have whole seconds, so two managers with the same one have no order.
  return writes.length === 0 || last.time === "" || last.time === previous?.time ? undefined : last;
}
