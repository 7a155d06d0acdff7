/**
 * Protobuf messages as JSON, independent of the product's codecs. A property is written if it is present, even with a
 * zero value, and in the order of the properties; so a plan can hold encodings that no generated client produces.
 *
 * Bytes and strings are Latin-1 text, one character per byte. An integer is a number, a decimal string, or a symbol
 * such as `revision-1` that is resolved when the request is sent. A list writes its field once per item, also if the
 * field is not repeated. `$raw` appends hexadecimal bytes, and `{ $length: n }` stands for n bytes, which repeat `$fill`.
 */
import { methodTypes } from "../../src/wire/gen/schema.ts";
import { type Field, type MessageType, messageType } from "../../src/wire/message-type.ts";

export type Value = number | boolean | string | Message | readonly Value[];

export interface Message {
  readonly [field: string]: Value | undefined;
}

export interface Method {
  readonly path: string;
  readonly request: MessageType;
  readonly response: MessageType;
}

/** Returns the integer that a symbol stands for. */
export type Symbols = (symbol: string) => bigint;

const methods = new Map(
  Object.entries(methodTypes).map(([path, [request, response]]): [string, Method] => [
    path.slice(path.indexOf(".") + 1),
    { path, request: messageType(request), response: messageType(response) },
  ]),
);

/** @param name - such as `KV/Put`. */
export function methodOf(name: string): Method {
  const method = methods.get(name);
  if (method === undefined) throw new Error(`unknown method ${name}`);
  return method;
}

export const isList = (value: Value | undefined): value is readonly Value[] => Array.isArray(value);

export const isMessage = (value: Value | undefined): value is Message => typeof value === "object" && !isList(value);

/** Every occurrence of a field. */
export function valuesOf(message: Message | undefined, field: string): readonly Value[] {
  const value = message?.[field];
  if (value === undefined) return [];
  return isList(value) ? value : [value];
}

export function messagesOf(message: Message | undefined, field: string): Message[] {
  return valuesOf(message, field).filter(isMessage);
}

export function messageOf(message: Message | undefined, field: string): Message | undefined {
  return messagesOf(message, field).at(-1);
}

/** The effective value of a scalar field, which is its last occurrence; empty for an absent field. */
export function textOf(message: Message | undefined, field: string): string {
  const value = valuesOf(message, field).at(-1) ?? "";
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}

export function numberOf(message: Message | undefined, field: string): number {
  return Number(valuesOf(message, field).at(-1) ?? 0);
}

/** Whether a scalar field has a value other than zero. */
export function isSet(message: Message | undefined, field: string): boolean {
  return Boolean(valuesOf(message, field).at(-1));
}

export function without(message: Message, ...fields: string[]): Message {
  return Object.fromEntries(Object.entries(message).filter(([field]) => !fields.includes(field)));
}

/** Rewrites a message and all messages in it, innermost first. */
export function rewrite(message: Message, change: (message: Message) => Message): Message {
  const visit = (value: Value | undefined): Value | undefined => {
    if (isList(value)) return value.map((item) => visit(item) ?? item);
    return isMessage(value) ? rewrite(value, change) : value;
  };
  return change(Object.fromEntries(Object.entries(message).map(([field, value]) => [field, visit(value)])));
}

export function encode(type: MessageType, message: Message, symbols: Symbols): Buffer {
  const parts: Buffer[] = [];
  for (const name of Object.keys(message)) {
    if (name === "$raw") {
      parts.push(Buffer.from(textOf(message, name), "hex"));
      continue;
    }
    const field = type.byName.get(name);
    if (field === undefined) throw new Error(`${type.name} has no field ${name}`);
    for (const value of valuesOf(message, name)) parts.push(...encodeField(field, value, symbols));
  }
  return Buffer.concat(parts);
}

function encodeField(field: Field, value: Value, symbols: Symbols): Buffer[] {
  const tag = BigInt(field.number * 8);
  let bytes: Buffer;
  if (field.kind === "message") {
    bytes = encode(field.type, value as Message, symbols);
  } else if (field.kind === "bytes" || field.kind === "string") {
    bytes = isMessage(value)
      ? Buffer.alloc(numberOf(value, "$length"), textOf(value, "$fill") || "x")
      : Buffer.from(value as string, "latin1");
  } else {
    const isSymbol = typeof value === "string" && /^[a-z]/.test(value);
    return [varint(tag), varint(isSymbol ? symbols(value) : BigInt(value as number | boolean | string))];
  }
  return [varint(tag + 2n), varint(BigInt(bytes.length)), bytes];
}

function varint(value: bigint): Buffer {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, value);
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

/** Keeps unknown fields, as `#number`. etcd's responses have only varints and length-delimited fields. */
export function decode(type: MessageType, bytes: Buffer): Message {
  const message: Record<string, Value> = {};
  let at = 0;
  const next = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes.readUInt8(at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
  };
  while (at < bytes.length) {
    const tag = Number(next());
    const field = type.byNumber.get(tag >> 3);
    const integer = next();
    let value: Value;
    if ((tag & 7) === 2) {
      const content = bytes.subarray(at, (at += Number(integer)));
      value = field?.kind === "message" ? decode(field.type, content) : content.toString("latin1");
    } else {
      const signed = field?.kind === "uint64" ? integer : BigInt.asIntN(64, integer);
      value = Number.isSafeInteger(Number(signed)) ? Number(signed) : String(signed);
    }
    const name = field?.name ?? `#${tag >> 3}`;
    if (field?.isRepeated === true) ((message[name] ??= []) as Value[]).push(value);
    else message[name] = value;
  }
  return message;
}
