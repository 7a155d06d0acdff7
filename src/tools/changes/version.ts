/** One version of a key, and what distinguishes a change of its content from Kubernetes' bookkeeping. */
import { isDeepStrictEqual } from "node:util";
import { equalBytes } from "../../base/bytes.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { decodeStored } from "../kubernetes/decode.ts";
import type { Decryptor } from "../kubernetes/encryption-config.ts";
import { arrayAt, fieldAt, isObject, type Json, type JsonObject, stringAt } from "../kubernetes/json.ts";
import { managersOf } from "../kubernetes/manager.ts";

export interface Version {
  readonly kv: KeyValue;
  /** Set if the value is an object that an API server has stored. Not masked. */
  readonly object: JsonObject | undefined;
  /** The value is in a format of Kubernetes, but cannot be decrypted or decoded. */
  readonly isOpaque: boolean;
}

export interface Owner {
  readonly kind: string;
  readonly name: string;
  /** The owner's UID or, for a Service's Endpoints and IPAddresses, its key. */
  readonly id: string;
}

export function versionOf(kv: KeyValue, decryptor: Decryptor | undefined): Version {
  const decoded = decodeStored(kv, decryptor);
  if (!("object" in decoded)) {
    return { kv, object: undefined, isOpaque: decoded.format === "encrypted" || "problem" in decoded };
  }
  const { object, format } = decoded;
  // A manifest that an application keeps in etcd has no UID.
  const isStored = format !== "json" || (stringAt(object, "kind") !== "" && stringAt(object, "metadata", "uid") !== "");
  return { kv, object: isStored && isObject(object) ? object : undefined, isOpaque: false };
}

export function isTerminating(version: Version | undefined): boolean {
  return stringAt(version?.object, "metadata", "deletionTimestamp") !== "";
}

/** Ignores the status, and the metadata that the API server maintains. Undefined is an absent key. */
export function hasSameContent(a: Version | undefined, b: Version | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  if (a.object === undefined || b.object === undefined)
    return a.kv.lease === b.kv.lease && equalBytes(a.kv.value, b.kv.value);
  return isDeepStrictEqual(contentOf(a.object), contentOf(b.object));
}

const serverMetadata = ["annotations", "creationTimestamp", "generation", "managedFields", "selfLink", "uid"];
/** Counters of rollouts. The Deployment controller writes the first through the status subresource. */
const serverAnnotations = ["deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation"];

function contentOf(object: JsonObject): Json {
  return [
    without(object, ["metadata", "status"]),
    without(object["metadata"], serverMetadata),
    without(fieldAt(object, "metadata", "annotations"), serverAnnotations),
  ];
}

function without(object: Json | undefined, names: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(isObject(object) ? object : {}).filter(([name]) => !names.includes(name)));
}

/** The controller if there is one, and otherwise the first owner. @param key - one character for each byte. */
export function ownerOf(key: string, object: JsonObject | undefined): Owner | undefined {
  const references = arrayAt(object, "metadata", "ownerReferences");
  const reference = references.find((each) => fieldAt(each, "controller") === true) ?? references.at(0);
  if (reference !== undefined) {
    return { kind: stringAt(reference, "kind"), name: stringAt(reference, "name"), id: stringAt(reference, "uid") };
  }
  // These belong to a Service without an owner reference.
  const service = (etcdPrefix: string, of: Json | undefined): Owner => {
    const name = stringAt(of, "name");
    return { kind: "Service", name, id: `${etcdPrefix}/services/specs/${stringAt(of, "namespace")}/${name}` };
  };
  const kind = stringAt(object, "kind");
  if (kind === "IPAddress" && stringAt(object, "spec", "parentRef", "resource") === "services")
    return service(key.replace(/\/ipaddresses\/[^/]*$/, ""), fieldAt(object, "spec", "parentRef"));
  if (kind !== "Endpoints") return undefined;
  const isGenerated =
    stringAt(object, "metadata", "labels", "endpoints.kubernetes.io/managed-by") === "endpoint-controller" ||
    managersOf(object).includes("kube-controller-manager");
  return isGenerated ? service(key.replace(/\/services\/endpoints\/.*/, ""), fieldAt(object, "metadata")) : undefined;
}
