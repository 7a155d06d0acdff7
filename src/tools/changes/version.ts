/** One version of a key, and what distinguishes a change of its content from Kubernetes' bookkeeping. */
import { isDeepStrictEqual } from "node:util";
import { equalBytes } from "../../base/bytes.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { keyText } from "../history/scope.ts";
import { type DecodedValue, decodeStored } from "../kubernetes/decode.ts";
import { arrayAt, fieldAt, isObject, type Json, type JsonObject, stringAt } from "../kubernetes/json.ts";
import { managersOf } from "../kubernetes/manager.ts";
import { isProtobuf, type Outline, outlineProtobuf } from "../kubernetes/protobuf.ts";
import type { Reading } from "../undelete/object-facts.ts";

export interface Owner {
  readonly kind: string;
  readonly name: string;
  /** The owner's UID or, for a Service's Endpoints and IPAddresses, its key. */
  readonly id: string;
  /** Otherwise the reference only has the object deleted with its owner. */
  readonly isController: boolean;
}

/** Most writes change only a status, which the outline of a protobuf value shows. So the value is decoded on demand. */
export class Version {
  readonly kv: KeyValue;
  readonly #reading: Reading;
  readonly #outline: Outline | undefined;
  #decoded: DecodedValue | undefined;

  constructor(kv: KeyValue, reading: Reading) {
    this.kv = kv;
    this.#reading = reading;
    try {
      this.#outline = isProtobuf(kv.value) ? outlineProtobuf(kv.value) : undefined;
    } catch {
      // Decoding it fails too, which makes it opaque.
    }
  }

  /** Set if the value is an object that an API server has stored. Not masked. */
  get object(): JsonObject | undefined {
    const decoded = this.#decode();
    if (!("object" in decoded) || !isObject(decoded.object)) return undefined;
    const { object, format } = decoded;
    // An application may keep manifests in etcd too, but they have no UID.
    const isOfServer =
      stringAt(object, "metadata", "uid") !== "" || keyText(this.kv.key).startsWith(`${this.#reading.etcdPrefix}/`);
    const isStored = format === "protobuf" || (stringAt(object, "kind") !== "" && isOfServer);
    return isStored ? object : undefined;
  }

  /** At least the object's kind, and its metadata other than `managedFields`. */
  get head(): JsonObject | undefined {
    return this.#outline?.head ?? this.object;
  }

  /** The value is in a format of Kubernetes, but cannot be decrypted or decoded. */
  get isOpaque(): boolean {
    const decoded = this.#decode();
    return decoded.format === "encrypted" || "problem" in decoded;
  }

  hasContentOf(other: Version): boolean {
    const [a, b] = [this.#outline, other.#outline];
    if (a && b && isDeepStrictEqual([contentOf(a.head), a.rest], [contentOf(b.head), b.rest])) return true;
    if (this.object === undefined || other.object === undefined)
      return this.kv.lease === other.kv.lease && equalBytes(this.kv.value, other.kv.value);
    return isDeepStrictEqual(contentOf(this.object), contentOf(other.object));
  }

  hasStatusOf(other: Version): boolean {
    if (this.#outline && other.#outline) return isDeepStrictEqual(this.#outline.status, other.#outline.status);
    return isDeepStrictEqual(this.object?.["status"], other.object?.["status"]);
  }

  #decode(): DecodedValue {
    return (this.#decoded ??= decodeStored(this.kv, this.#reading.decryptor));
  }
}

export function isTerminating(version: Version | undefined): boolean {
  return stringAt(version?.head, "metadata", "deletionTimestamp") !== "";
}

/** Ignores the status, and the metadata that the API server maintains. Undefined is an absent key. */
export function hasSameContent(a: Version | undefined, b: Version | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.hasContentOf(b);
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

/** The controller if there is one, and otherwise the first owner. */
export function ownerOf(version: Version): Owner | undefined {
  const references = arrayAt(version.head, "metadata", "ownerReferences");
  const reference = references.find((each) => fieldAt(each, "controller") === true) ?? references.at(0);
  if (reference !== undefined) {
    const [kind, name, id] = ["kind", "name", "uid"].map((field) => stringAt(reference, field));
    return { kind, name, id, isController: fieldAt(reference, "controller") === true };
  }
  // These belong to a Service without an owner reference.
  const service = (etcdPrefix: string, of: Json | undefined): Owner => {
    const name = stringAt(of, "name");
    return {
      kind: "Service",
      name,
      id: `${etcdPrefix}/services/specs/${stringAt(of, "namespace")}/${name}`,
      isController: true,
    };
  };
  const kind = stringAt(version.head, "kind");
  if (kind !== "IPAddress" && kind !== "Endpoints") return undefined;
  const [key, object] = [keyText(version.kv.key), version.object];
  if (kind === "IPAddress" && stringAt(object, "spec", "parentRef", "resource") === "services")
    return service(key.replace(/\/ipaddresses\/[^/]*$/, ""), fieldAt(object, "spec", "parentRef"));
  if (kind !== "Endpoints") return undefined;
  const isGenerated =
    stringAt(object, "metadata", "labels", "endpoints.kubernetes.io/managed-by") === "endpoint-controller" ||
    managersOf(object).includes("kube-controller-manager");
  return isGenerated ? service(key.replace(/\/services\/endpoints\/.*/, ""), fieldAt(object, "metadata")) : undefined;
}
