/**
 * Extracts the fields that identify the object of a request. Only the listed fields are read, so values, passwords and
 * tokens cannot reach a record, whatever is added to the protocol.
 */
import { asBuffer, copyBytes } from "../base/bytes.ts";
import { withoutCredentials } from "../base/url-credentials.ts";
import { WireReader, WireType } from "../wire/hot/wire-reader.ts";
import type { Field, MessageType } from "../wire/message-type.ts";
import { WireError } from "../wire/wire-error.ts";
import { quoted, textBytesMax } from "./record-buffer.ts";

/** Written in hexadecimal, as etcdctl prints them. */
const idFields = new Set(["ID", "lease", "memberID", "targetID"]);
const recordedFields = new Set([
  ...idFields,
  ..."name user role key range_end prev_kv permType no_password TTL peerURLs isLearner action alarm revision version".split(
    " ",
  ),
  // Messages, whose fields are recorded in their place.
  ..."perm options leader member".split(" "),
]);
const listItemsMax = 8;

/** By field name: owned bytes, JSON text, or a list of JSON texts. */
export type MessageFields = Map<string, Uint8Array | string | string[]>;

/** One byte more than is recorded, so that the record shows the cut. */
export function boundedCopy(bytes: Uint8Array): Uint8Array {
  return bytes.length === 0 ? bytes : copyBytes(bytes.subarray(0, textBytesMax + 1));
}

/** @param bytes - borrowed; not wide (wire/wide-request.ts). @returns undefined if they are malformed. */
export function readFields(type: MessageType, bytes: Uint8Array): MessageFields | undefined {
  const fields: MessageFields = new Map();
  try {
    readMessage(type, new WireReader(bytes), fields);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    return undefined;
  }
  return fields;
}

/** The JSON member `,"name":{...}`; empty without fields. */
export function fieldsJson(name: string, fields: MessageFields = new Map()): string {
  const members = [...fields].map(([field, value]) => {
    if (value instanceof Uint8Array) return `"${field}":${quoted(value)}`;
    return `"${field}":${typeof value === "string" ? value : `[${value.join(",")}]`}`;
  });
  return members.length === 0 ? "" : `,"${name}":{${members.join(",")}}`;
}

function readMessage(type: MessageType, reader: WireReader, fields: MessageFields): void {
  // The encoding omits the first value of an enum, such as the permission READ.
  for (const field of type.byNumber.values()) {
    if (field.kind === "enum" && recordedFields.has(field.name)) fields.set(field.name, enumJson(field.names, 0));
  }
  while (reader.hasMore) {
    const tag = reader.tag();
    const field = type.byNumber.get(tag >>> 3);
    if (field === undefined || !recordedFields.has(field.name) || (tag & 7) !== wireTypeOf(field)) reader.skip(tag);
    else readField(field, reader, fields);
  }
}

function readField(field: Field, reader: WireReader, fields: MessageFields): void {
  const { name } = field;
  if (field.kind === "message") {
    const outer = reader.enter();
    readMessage(field.type, reader, fields);
    reader.leave(outer);
  } else if (field.isRepeated) {
    const urls = (fields.get(name) ?? []) as string[];
    const url = reader.view();
    if (urls.length < listItemsMax) fields.set(name, [...urls, urlJson(url)]);
  } else if (wireTypeOf(field) === WireType.Bytes) fields.set(name, boundedCopy(reader.view()));
  else if (field.kind === "enum") fields.set(name, enumJson(field.names, reader.int32()));
  else if (field.kind === "bool") fields.set(name, String(reader.bool()));
  else if (idFields.has(name)) fields.set(name, `"${reader.bigUint64().toString(16)}"`);
  else fields.set(name, String(reader.int64()));
}

function urlJson(url: Uint8Array): string {
  return quoted(Buffer.from(withoutCredentials(asBuffer(url).toString("latin1")), "latin1"));
}

function enumJson(names: ReadonlyMap<number, string>, value: number): string {
  return `"${names.get(value) ?? value}"`;
}

function wireTypeOf({ kind }: Field): number {
  return kind === "message" || kind === "bytes" || kind === "string" ? WireType.Bytes : WireType.Varint;
}
