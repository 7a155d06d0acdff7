/**
 * Writes JSON as Go's encoding/json does for the structs of etcd's client: 64-bit integers as numbers (which
 * `JSON.stringify` cannot do), bytes as base64, fields in declaration order, zero values omitted where the struct says
 * `omitempty`, and `<`, `>`, `&` escaped.
 *
 * A {@link Shape} lists the fields of a message: the TypeScript property, the JSON name, and how the value is written.
 */
import { asBuffer } from "../../base/bytes.ts";

/** How one field is written. `keepZero` marks fields without `omitempty`. */
interface Property {
  readonly property: string;
  readonly name: string;
  readonly keepZero?: boolean;
  /** Shape of a message, or of each message of a list; absent for plain values. */
  readonly shape?: Shape;
  /** The nested message's fields are written into the parent object, like a Go embedded struct. */
  readonly inline?: boolean;
  /** The output for an empty list; Go distinguishes nil and empty slices. */
  readonly emptyList?: "null" | "[]";
}

export type Shape = readonly Property[];

/** The characters that Go additionally escapes for HTML safety. */
const goEscapes: Readonly<Record<string, string>> = {
  "<": "\\u003c",
  ">": "\\u003e",
  "&": "\\u0026",
  "\u2028": "\\u2028",
  "\u2029": "\\u2029",
};

type Write = (text: string) => void;

/**
 * Writes in chunks, because the whole text may exceed the maximum string length.
 *
 * @param value - a message that has the properties of `shape`, or a list of them. An empty list is `null`, like a nil
 * slice.
 */
export function writeGoJson(value: object, shape: Shape, write: Write): void {
  writeValue(value, { shape, emptyList: "null" }, write);
}

export function goJsonString(text: string): string {
  return JSON.stringify(text).replace(/[<>&\u2028\u2029]/g, (character) => goEscapes[character]);
}

/** @returns whether the enclosing object is still empty. */
function writeFields(message: object, shape: Shape, isFirst: boolean, write: Write): boolean {
  let isEmpty = isFirst;
  for (const field of shape) {
    const value: unknown = Reflect.get(message, field.property);
    if (field.inline === true) {
      if (isObject(value)) isEmpty = writeFields(value, field.shape ?? [], isEmpty, write);
    } else if (field.keepZero === true || !isZero(value)) {
      write(`${isEmpty ? "" : ","}"${field.name}":`);
      writeValue(value, field, write);
      isEmpty = false;
    }
  }
  return isEmpty;
}

function writeValue(value: unknown, form: Pick<Property, "shape" | "emptyList">, write: Write): void {
  if (value instanceof Uint8Array) write(`"${asBuffer(value).toString("base64")}"`);
  else if (isList(value)) {
    let separator = "[";
    for (const item of value) {
      write(separator);
      writeValue(item, form, write);
      separator = ",";
    }
    write(separator === "," ? "]" : (form.emptyList ?? "[]"));
  } else if (isObject(value)) {
    write("{");
    writeFields(value, form.shape ?? [], true, write);
    write("}");
  } else write(scalarText(value));
}

function scalarText(value: unknown): string {
  if (typeof value === "string") return goJsonString(value);
  if (typeof value === "boolean" || typeof value === "number" || typeof value === "bigint") return value.toString();
  return "null";
}

function isZero(value: unknown): boolean {
  if (isList(value)) return value[Symbol.iterator]().next().done === true;
  return value === undefined || value === false || value === 0 || value === 0n || value === "";
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function isList(value: unknown): value is Iterable<unknown> {
  return isObject(value) && Symbol.iterator in value;
}
