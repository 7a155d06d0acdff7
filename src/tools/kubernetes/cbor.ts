/** Kubernetes' CBOR storage format: the self-described CBOR tag, then an object whose strings are byte strings. */
import { decode } from "cborg";
import { asBuffer } from "../../base/bytes.ts";
import { depthMax, type Json } from "./json.ts";
import { startsWith } from "./text.ts";

const selfDescribed = "\xd9\xd9\xf7";

export function isCbor(bytes: Uint8Array): boolean {
  return startsWith(bytes, selfDescribed);
}

/** @throws {Error} for malformed input. */
export function decodeCbor(bytes: Uint8Array): Json {
  return toJson(decode(bytes.subarray(selfDescribed.length), { useMaps: true }), 0);
}

function toJson(value: unknown, depth: number): Json {
  if (depth > depthMax) throw new Error(`nested deeper than ${depthMax} levels`);
  if (value instanceof Uint8Array) return asBuffer(value).toString("utf8");
  if (Array.isArray(value)) return value.map((item) => toJson(item, depth + 1));
  if (!(value instanceof Map)) return (value ?? null) as Json;
  const entries = Array.from(value, ([key, item]): [string, Json] => {
    const name = toJson(key, depth + 1);
    if (typeof name !== "string") throw new Error("a map key is not a string");
    return [name, toJson(item, depth + 1)];
  });
  return Object.fromEntries(entries);
}
