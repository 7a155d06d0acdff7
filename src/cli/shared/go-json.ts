/**
 * JSON as Go's encoding/json writes the structs of etcd's client: 64-bit numbers as numbers (JavaScript's own
 * serializer cannot), bytes as base64, members in the order of their declaration, zero values left out where the
 * declaration says so, and `<`, `>`, `&` escaped.
 *
 * A {@link Shape} lists the members of a message: our property, Go's name, and how the value is written.
 */
import { asBuffer } from "../../base/bytes.ts";

/** How one member is written. `keepZero` marks members that Go prints even when empty. */
interface Property {
  readonly property: string;
  readonly name: string;
  readonly keepZero?: boolean;
  /** Shape of a message, or of each message of a list; absent for plain values. */
  readonly shape?: Shape;
  /** The members of the message stand among those of its owner (Go's embedded struct). */
  readonly inline?: boolean;
  /** What an empty list prints as; Go distinguishes absent and empty. */
  readonly emptyList?: "null" | "[]";
}

export type Shape = readonly Property[];

/** Escapes of Go's HTML-safe strings besides JSON's own. */
const goEscapes: Readonly<Record<string, string>> = {
  "<": "\\u003c",
  ">": "\\u003e",
  "&": "\\u0026",
  "\u2028": "\\u2028",
  "\u2029": "\\u2029",
};

type Write = (text: string) => void;

/**
 * Writes piece by piece: the whole text may be longer than a string can be.
 *
 * @param value - a message that has the properties of `shape`, or a list of them. An empty list is `null`, as Go's nil slice.
 */
export function writeGoJson(value: object, shape: Shape, write: Write): void {
  writeValue(value, { shape, emptyList: "null" }, write);
}

export function goJsonString(text: string): string {
  return JSON.stringify(text).replace(/[<>&\u2028\u2029]/g, (character) => goEscapes[character]);
}

/** @returns whether the enclosing object is still empty. */
function writeMembers(message: object, shape: Shape, isFirst: boolean, write: Write): boolean {
  let isEmpty = isFirst;
  for (const member of shape) {
    const value: unknown = Reflect.get(message, member.property);
    if (member.inline === true) {
      if (isObject(value)) isEmpty = writeMembers(value, member.shape ?? [], isEmpty, write);
    } else if (member.keepZero === true || !isZero(value)) {
      write(`${isEmpty ? "" : ","}"${member.name}":`);
      writeValue(value, member, write);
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
    writeMembers(value, form.shape ?? [], true, write);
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
