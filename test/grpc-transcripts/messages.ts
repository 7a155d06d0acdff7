/** Converts the messages of every method between protobuf and the JSON of the transcripts. */
import { createHash } from "node:crypto";
import type { JsonValue } from "@bufbuild/protobuf";
import { methodTypes } from "../../src/wire/gen/schema.ts";
import { jsonToProto, protoToJson } from "../support/proto-json.ts";
import type { Json } from "./transcript.ts";

function typesOf(path: string): readonly [request: string, response: string] {
  const found = methodTypes[path];
  if (found === undefined) throw new Error(`no messages are known for ${path}`);
  return found;
}

/** Variables in the request are replaced by their values. */
export function encodeRequest(path: string, request: Json, variables: ReadonlyMap<string, string>): Uint8Array {
  return jsonToProto(typesOf(path)[0], expandBytes(expandVariables(request, variables)) as JsonValue);
}

/** Long byte fields are replaced by their digest, as in the transcripts. */
export function decodeResponse(path: string, bytes: Uint8Array): Json {
  return contractBytes(protoToJson(typesOf(path)[1], bytes));
}

/** Substitutes `${name}` in all strings. */
export function expandVariables(json: Json, variables: ReadonlyMap<string, string>): Json {
  return mapStrings(json, (text) =>
    text.replace(/\$\{(\w+)\}/g, (whole, name: string) => variables.get(name) ?? whole),
  );
}

/** The inverse of {@link expandVariables}, for strings that consist of one value. */
export function contractVariables(json: Json, variables: ReadonlyMap<string, string>): Json {
  const names = new Map([...variables].map(([name, value]) => [value, `\${${name}}`]));
  return mapStrings(json, (text) => names.get(text) ?? text);
}

/** The longest base64 value that the transcripts store in full. */
const shownBase64Max = 512;

function contractBytes(json: Json): Json {
  return mapStrings(json, (text) => {
    if (text.length <= shownBase64Max) return text;
    const bytes = Buffer.from(text, "base64");
    return { $sha256: createHash("sha256").update(bytes).digest("hex"), len: bytes.length };
  });
}

/** `{"$repeat": {b64, times}}` becomes base64. */
function expandBytes(json: Json): Json {
  if (Array.isArray(json)) return (json as readonly Json[]).map(expandBytes);
  if (typeof json !== "object" || json === null) return json;
  const fields = json as { readonly [name: string]: Json };
  const repeat = fields["$repeat"] as { readonly b64: string; readonly times: number } | undefined;
  if (repeat !== undefined) {
    const chunk = Buffer.from(repeat.b64, "base64");
    return Buffer.alloc(chunk.length * repeat.times, chunk).toString("base64");
  }
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, expandBytes(value)]));
}

function mapStrings(json: Json, change: (text: string) => Json): Json {
  if (typeof json === "string") return change(json);
  if (Array.isArray(json)) return (json as readonly Json[]).map((item) => mapStrings(item, change));
  if (typeof json !== "object" || json === null) return json;
  return Object.fromEntries(Object.entries(json).map(([name, value]) => [name, mapStrings(value, change)]));
}
