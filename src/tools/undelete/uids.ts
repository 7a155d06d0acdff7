/**
 * Replaces UIDs in stored objects.
 *
 * Kubernetes' garbage collector caches the UIDs of owners that it found absent, and never checks them again. If an owner came back
 * with its UID, the collector would delete the dependents whenever it next examined them. So a restored owner gets a new UID.
 * UIDs have a fixed length and are plain text in protobuf, JSON and CBOR, so they are replaced without re-encoding the object.
 */
import { createHash } from "node:crypto";
import { asBuffer } from "../../base/bytes.ts";
import { decompress, isCompressed } from "../kubernetes/compression.ts";
import { fieldAt, type Json, jsonText } from "../kubernetes/json.ts";

const uids = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g;

/** The fields in which Kubernetes itself refers to an object by UID. */
const referenceFields = [
  "metadata.uid",
  "metadata.ownerReferences",
  "metadata.managedFields",
  "metadata.labels",
  "spec.selector",
  "spec.template.metadata.labels",
  "status.active",
  "endpoints",
  "subsets",
].map((path) => path.split("."));
/** A copy of the applied manifest, with its owner references. */
const lastApplied = ["metadata", "annotations", "kubectl.kubernetes.io/last-applied-configuration"];

export function isUuid(uid: string): boolean {
  return uid.match(uids)?.[0] === uid;
}

/** Every occurrence of a UID in a value that was decoded successfully. */
export function uidsIn(value: Uint8Array): string[] {
  return expanded(value).match(uids) ?? [];
}

/**
 * The UIDs that also occur outside the reference fields, as in a name or in a user's data, and therefore must not change.
 *
 * @param value - undefined if it is encrypted, so that none of its UIDs can change.
 */
export function pinnedUids(value: Uint8Array | undefined, object: Json): Set<string> {
  if (value === undefined) return new Set(jsonText(object).match(uids));
  const counts = new Map<string, number>();
  for (const uid of uidsIn(value)) counts.set(uid, (counts.get(uid) ?? 0) + 1);
  const references = jsonText([...referenceFields, lastApplied].map((path) => fieldAt(object, ...path) ?? null));
  for (const uid of references.match(uids) ?? []) counts.set(uid, (counts.get(uid) ?? 0) - 1);
  return new Set([...counts].flatMap(([uid, count]) => (count > 0 ? uid : [])));
}

/** A version 4 UUID that depends on the old UID and the salt. */
export function newUid(uid: string, salt: string): string {
  const hex = createHash("sha256").update(`${salt}/${uid}`).digest("hex");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}

/** @returns the same bytes if nothing is replaced; otherwise an uncompressed value, which the API server also reads. */
export function replaceUids(value: Uint8Array, replace: (uid: string) => string): Uint8Array {
  const text = expanded(value);
  const replaced = text.replace(uids, replace);
  return replaced === text ? value : Buffer.from(replaced, "latin1");
}

function expanded(value: Uint8Array): string {
  return asBuffer(isCompressed(value) ? decompress(value) : value).toString("latin1");
}
