/**
 * What admission needs to know about a value that a Kubernetes API server stores.
 * Source: `runtime.Unknown` and `ObjectMeta` in k8s.io/apimachinery; the prefixes in k8s.io/apiserver/pkg/storage/value.
 */
import { asBuffer } from "../../base/bytes.ts";
import { WireReader, WireType } from "../../wire/hot/wire-reader.ts";
import { WireError } from "../../wire/wire-error.ts";

/** `terminating`: it has a deletion timestamp. `opaque`: it is encrypted or compressed, so it may have one. */
export type ObjectState = "active" | "terminating" | "opaque";

const PROTOBUF_PREFIX = "k8s\0";
const OPAQUE_PREFIX = /^(k8s:enc:|\0k8s)/;
/** JSON or self-described CBOR. */
const TEXT_KEYS_PREFIX = /^(\{"(apiVersion|kind)":|\xd9\xd9\xf7)/;
const PREFIX_BYTES = 16;
/** An API server writes these fields first, in either order. */
const jsonTypeMeta =
  /^\{"(kind":"[A-Z]\w*","apiVersion":"([\w.-]+\/)?v\d|apiVersion":"([\w.-]+\/)?v\d\w*","kind":"[A-Z])/;
const typeMetaBytes = 256;
/** Field numbers of `Unknown.raw`, `metadata` and `deletionTimestamp`. */
const DELETION_TIMESTAMP_PATH = [2, 1, 9];
/** Fields are written in ascending order, so each one on the path is among the first of its message. */
const FIELDS_MAX = 16;

/** @returns undefined if the value is not a Kubernetes object. */
export function objectStateOf(value: Uint8Array): ObjectState | undefined {
  const bytes = asBuffer(value);
  const prefix = bytes.toString("latin1", 0, PREFIX_BYTES);
  if (OPAQUE_PREFIX.test(prefix)) return "opaque";
  if (prefix.startsWith(PROTOBUF_PREFIX)) return protobufStateOf(value);
  // Not parsed: a false match only admits an update that does not grow.
  if (TEXT_KEYS_PREFIX.test(prefix)) return bytes.includes("deletionTimestamp") ? "terminating" : "active";
  return undefined;
}

/** Whether only an API server would have written the value. {@link objectStateOf} also accepts an application's JSON or CBOR. */
export function isStoredObject(value: Uint8Array): boolean {
  const start = asBuffer(value).toString("latin1", 0, typeMetaBytes);
  return OPAQUE_PREFIX.test(start) || start.startsWith(PROTOBUF_PREFIX) || jsonTypeMeta.test(start);
}

function protobufStateOf(value: Uint8Array): ObjectState | undefined {
  const reader = new WireReader(value, PROTOBUF_PREFIX.length);
  try {
    return DELETION_TIMESTAMP_PATH.every((field) => enterField(reader, field)) ? "terminating" : "active";
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    return undefined;
  }
}

function enterField(reader: WireReader, field: number): boolean {
  for (let count = 0; count < FIELDS_MAX && reader.hasMore; count++) {
    const tag = reader.tag();
    if (tag === field * 8 + WireType.Bytes) {
      reader.enter();
      return true;
    }
    reader.skip(tag);
  }
  return false;
}
