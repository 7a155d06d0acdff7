/**
 * Decodes Kubernetes' protobuf storage format to the JSON that the API server would write for the stored object.
 *
 *     "k8s\0", then a message: 1 { 1 apiVersion, 2 kind }, 2 the object
 *
 * Fields that the schema lacks, or that have another wire type than it expects, are named by number: `#17`.
 */
import { asBuffer, emptyBytes } from "../../base/bytes.ts";
import { WireReader, WireType } from "../../wire/hot/wire-reader.ts";
import { decodeCbor, isCbor } from "./cbor.ts";
import { depthMax, integer, isObject, type Json, type JsonObject, parseJson } from "./json.ts";
import { type Field, type Message, messageNamed } from "./schema.ts";
import { plainText, startsWith } from "./text.ts";

const magic = "k8s\0";
/** Levels below an unknown field at which bytes are still tried as a message. */
const guessDepthMax = 16;

type WireValue = bigint | Uint8Array;
type WireFields = Map<number, WireValue[]>;

export function isProtobuf(bytes: Uint8Array): boolean {
  return startsWith(bytes, magic);
}

/** @throws {Error} for malformed input. */
export function decodeProtobuf(bytes: Uint8Array): JsonObject {
  const { apiVersion, kind, message, body } = readEnvelope(bytes);
  return { ...(decodeMessage(message, body, 0) as JsonObject), apiVersion, kind };
}

/** An object of which only the metadata is decoded, at a tenth of the cost. */
export interface Outline {
  /** `apiVersion`, `kind`, and `metadata` without `managedFields`. */
  readonly head: JsonObject;
  readonly status: readonly WireValue[] | undefined;
  /** All other fields. */
  readonly rest: WireFields;
}

/** @returns undefined for a kind without metadata. @throws {Error} for malformed input. */
export function outlineProtobuf(bytes: Uint8Array): Outline | undefined {
  const { apiVersion, kind, message, body } = readEnvelope(bytes);
  const take = (fields: WireFields, type: Message, name: string): WireValue[] | undefined => {
    const [number = 0] = type.entries().find(([, field]) => field.name === name) ?? [];
    const values = fields.get(number);
    fields.delete(number);
    return values;
  };
  const rest = readFields(body);
  const stored = take(rest, message, "metadata")?.at(-1);
  if (!(stored instanceof Uint8Array)) return undefined;
  const [fields, type] = [readFields(stored), messageNamed("meta.ObjectMeta") ?? new Map()];
  take(fields, type, "managedFields");
  const head = { apiVersion, kind, metadata: decodeFields(type, fields, 1) };
  return { head, status: take(rest, message, "status"), rest };
}

function readEnvelope(bytes: Uint8Array): { apiVersion: string; kind: string; message: Message; body: Uint8Array } {
  const envelope = readFields(bytes.subarray(magic.length));
  const type = readFields(bytesAt(envelope, 1));
  const [apiVersion, kind] = [stringOf(type, 1), stringOf(type, 2)];
  if (kind === "") throw new Error("the envelope names no kind");
  return {
    apiVersion,
    kind,
    message: messageNamed(`${apiVersion}.${kind}`) ?? unknownKind,
    body: bytesAt(envelope, 2),
  };
}

/** Every stored kind has its metadata in field 1. */
const unknownKind: Message = new Map([[1, { name: "metadata", omission: "?", shape: "", type: "meta.ObjectMeta" }]]);

function readFields(bytes: Uint8Array): WireFields {
  const reader = new WireReader(bytes);
  const fields: WireFields = new Map();
  while (reader.hasMore) {
    const tag = reader.tag();
    const values = fields.get(tag >>> 3) ?? [];
    values.push(readValue(reader, tag & 7));
    fields.set(tag >>> 3, values);
  }
  return fields;
}

function readValue(reader: WireReader, wireType: number): WireValue {
  if (wireType === WireType.Varint) return reader.bigInt64();
  if (wireType === WireType.Bytes) return reader.view();
  const size = wireType === WireType.Fixed64 ? 8 : wireType === WireType.Fixed32 ? 4 : 0;
  if (size === 0) throw new Error(`unsupported wire type ${wireType}`);
  if (reader.at + size > reader.end) throw new Error("unexpected EOF");
  const bytes = asBuffer(reader.bytes.subarray(reader.at, (reader.at += size)));
  return size === 8 ? bytes.readBigUInt64LE() : BigInt(bytes.readUInt32LE());
}

function decodeMessage(message: Message, bytes: Uint8Array, depth: number): Json {
  if (depth > depthMax) throw new Error(`nested deeper than ${depthMax} levels`);
  return decodeFields(message, readFields(bytes), depth);
}

function decodeFields(message: Message, stored: WireFields, depth: number): Json {
  const entries: [string, Json | undefined][] = [];
  for (const [number, field] of message) {
    if (field.omission !== "" && field.name !== "." && !stored.has(number)) continue;
    const values = stored.get(number) ?? [];
    if (!values.every((value) => (typeof value === "bigint") === isVarint(field))) continue;
    stored.delete(number);
    const value = decodeField(field, values, depth + 1);
    if (field.name === ".") return value ?? [];
    if (field.name === "" && isObject(value)) entries.push(...Object.entries(value));
    else if (field.name !== "" && value !== undefined) entries.push([field.name, value]);
  }
  return stored.size === 0 ? Object.fromEntries(entries) : { ...Object.fromEntries(entries), ...byNumber(stored, 0) };
}

function isVarint({ type, shape }: Field): boolean {
  return shape !== "{}" && (type === "int" || type === "bool");
}

/** @returns undefined if JSON omits the field. */
function decodeField({ omission, shape, type }: Field, values: readonly WireValue[], depth: number): Json | undefined {
  const last = values.at(-1);
  // Go always writes a field that cannot be nil. If one is absent, the writer's version did not have it.
  if (last === undefined) return omission === "" && (shape !== "" || type === "bytes") ? null : undefined;
  if (shape === "[]") return values.map((value) => decodeSingle(type, value, depth));
  if (shape === "{}") {
    const pairs = values.map((value) => readFields(value as Uint8Array));
    return Object.fromEntries(
      pairs.map((pair) => [stringOf(pair, 1), decodeSingle(type, pair.get(2)?.at(-1) ?? emptyBytes, depth)]),
    );
  }
  const value = decodeSingle(type, last, depth);
  if (shape === "*" || omission === "") return value;
  const isZeroScalar = !type.startsWith("@") && (value === "" || value === 0 || value === false);
  return isZeroScalar || (omission === "!" && value === null) ? undefined : value;
}

function decodeSingle(type: string, value: WireValue, depth: number): Json {
  if (typeof value === "bigint") return type === "bool" ? value !== 0n : integer(value);
  switch (type) {
    case "string":
      return asBuffer(value).toString("utf8");
    case "bytes":
      return asBuffer(value).toString("base64");
    case "@Time":
    case "@MicroTime":
      return value.length === 0 ? null : timeText(readFields(value), type === "@MicroTime");
    case "@Quantity":
      return stringOf(readFields(value), 1) || "0";
    case "@IntOrString": {
      const fields = readFields(value);
      return integerAt(fields, 1) === 0n ? integer(integerAt(fields, 2)) : stringOf(fields, 3);
    }
    case "@FieldsV1":
    case "@RawExtension":
      return embedded(bytesAt(readFields(value), 1));
    default:
      return decodeMessage(messageNamed(type) ?? new Map(), value, depth);
  }
}

function timeText(fields: WireFields, hasMicroseconds: boolean): string {
  const seconds = new Date(Number(integerAt(fields, 1)) * 1000).toISOString().slice(0, -5);
  return hasMicroseconds ? `${seconds}.${String(integerAt(fields, 2) / 1000n).padStart(6, "0")}Z` : `${seconds}Z`;
}

/** A serialized object inside another: JSON or CBOR. Anything else is shown in base64. */
function embedded(bytes: Uint8Array): Json {
  if (bytes.length === 0) return null;
  try {
    return isCbor(bytes) ? decodeCbor(bytes) : parseJson(asBuffer(bytes).toString("utf8"));
  } catch {
    return asBuffer(bytes).toString("base64");
  }
}

function byNumber(fields: WireFields, depth: number): JsonObject {
  const entries = [...fields].map(([number, values]) => {
    const guessed = values.map((value) => guess(value, depth));
    return [`#${number}`, guessed.length === 1 ? guessed[0] : guessed];
  });
  return Object.fromEntries(entries) as JsonObject;
}

/** Without a schema, bytes are taken for text, then for a message, and otherwise shown in base64. */
function guess(value: WireValue, depth: number): Json {
  if (typeof value === "bigint") return integer(value);
  // A message whose first field is a string starts with a line feed.
  const text = value[0] === 0x0a ? undefined : plainText(value);
  if (text !== undefined) return text;
  try {
    if (depth < guessDepthMax) return byNumber(readFields(value), depth + 1);
  } catch {
    // Not a message.
  }
  return plainText(value) ?? asBuffer(value).toString("base64");
}

function bytesAt(fields: WireFields, number: number): Uint8Array {
  const value = fields.get(number)?.at(-1);
  return value instanceof Uint8Array ? value : emptyBytes;
}

function stringOf(fields: WireFields, number: number): string {
  return asBuffer(bytesAt(fields, number)).toString("utf8");
}

function integerAt(fields: WireFields, number: number): bigint {
  const value = fields.get(number)?.at(-1);
  return typeof value === "bigint" ? value : 0n;
}
