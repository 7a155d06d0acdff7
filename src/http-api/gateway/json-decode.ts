/**
 * Converts JSON to protobuf bytes by protobuf's JSON mapping, like Go's protojson with DiscardUnknown. It accepts both
 * names of a field, 64-bit integers as numbers or strings, both base64 alphabets, and enums by name or number. As in
 * Go, fields are encoded in field number order.
 *
 * The conversion runs in steps and keeps no object per value: it needs memory only for its result.
 */
import { copyBytes } from "../../base/bytes.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { MessageBuilder } from "../../wire/message-builder.ts";
import type { Field, MessageType } from "../../wire/message-type.ts";
import { JsonReader, type JsonValueError, type Token } from "./json-reader.ts";

/** Maximum nesting of messages; deeper than any valid transaction. */
const messageDepthMax = 1_000;
/** A number with a larger exponent fits no field, and would be expensive to expand. */
const exponentMax = 64;

/**
 * @param json - one JSON value whose syntax has been validated.
 * @throws {JsonValueError} with protojson's message.
 */
export function* jsonToMessage(type: MessageType, json: Uint8Array, meter: WorkMeter): Steps<Uint8Array> {
  const output = new MessageBuilder();
  yield* new MessageReader(new JsonReader(json), output, meter).message(type, 0);
  return output.bytes;
}

/** The position of one JSON object member's encoding in the output. */
interface Member {
  readonly field: Field;
  readonly isNull: boolean;
  readonly start: number;
  readonly end: number;
}

class MessageReader {
  readonly #reader: JsonReader;
  readonly #output: MessageBuilder;
  readonly #meter: WorkMeter;

  constructor(reader: JsonReader, output: MessageBuilder, meter: WorkMeter) {
    this.#reader = reader;
    this.#output = output;
    this.#meter = meter;
  }

  *message(type: MessageType, depth: number): Steps<void> {
    const reader = this.#reader;
    const open = reader.token();
    if (open.kind !== "{") throw reader.syntaxError(open, `unexpected token ${open.raw}`);
    if (depth === messageDepthMax) throw reader.syntaxError(open, "exceeded max recursion depth");
    const members: Member[] = [];
    while (!reader.skip("}")) {
      reader.skip(",");
      const key = reader.token();
      const field = type.byName.get(reader.text(key));
      reader.token(); // the colon
      if (field === undefined) {
        yield* reader.skipValue(this.#meter);
        continue;
      }
      const start = this.#output.length;
      const isNull = reader.skipNull();
      this.#checkUnique(key, field, isNull, members);
      if (!isNull) yield* this.#values(field, depth);
      members.push({ field, isNull, start, end: this.#output.length });
    }
    if (members.length > 1) this.#sortFields(members);
  }

  #checkUnique(key: Token, field: Field, isNull: boolean, earlier: readonly Member[]): void {
    if (earlier.some((member) => member.field === field)) throw this.#reader.error(key, `duplicate field ${key.raw}`);
    if (isNull || field.oneof === undefined) return;
    if (earlier.some((member) => !member.isNull && member.field.oneof === field.oneof)) {
      throw this.#reader.error(key, `error parsing ${key.raw}, oneof ${field.oneof} is already set`);
    }
  }

  #sortFields(members: readonly Member[]): void {
    const sorted = members.toSorted((a, b) => a.field.number - b.field.number);
    if (sorted.every((member, index) => member === members[index])) return;
    const { bytes } = this.#output;
    const first = members[0].start;
    const unsorted = copyBytes(bytes.subarray(first));
    let position = first;
    for (const { start, end } of sorted) {
      bytes.set(unsorted.subarray(start - first, end - first), position);
      position += end - start;
    }
  }

  /** One value, or the list of a repeated field. */
  *#values(field: Field, depth: number): Steps<void> {
    const reader = this.#reader;
    const output = this.#output;
    if (field.isRepeated) {
      const open = reader.token();
      if (open.kind !== "[") throw reader.syntaxError(open, `unexpected token ${open.raw}`);
      if (reader.skip("]")) return;
    }
    do {
      const before = output.length;
      if (field.kind === "message") {
        const start = output.beginMessage(field.number);
        yield* this.message(field.type, depth + 1);
        output.endMessage(start);
      } else {
        this.#writeScalar(field);
      }
      if (this.#meter.spendBytes(output.length - before)) yield;
    } while (field.isRepeated && reader.token().kind === ",");
  }

  #writeScalar(field: Exclude<Field, { kind: "message" }>): void {
    const keepsZero = field.isRepeated || field.oneof !== undefined;
    const value = this.#scalar(field, this.#reader.token());
    if (value === undefined) return; // an unknown enum name is discarded like an unknown field
    if (typeof value === "bigint") {
      if (value !== 0n || keepsZero) this.#output.varintField(field.number, value);
    } else if (value.length > 0 || keepsZero) {
      this.#output.bytesField(field.number, value);
    }
  }

  #scalar(field: Exclude<Field, { kind: "message" }>, token: Token): Uint8Array | bigint | undefined {
    const reader = this.#reader;
    const invalid = (): JsonValueError =>
      reader.error(token, `invalid value for ${field.kind} field ${field.jsonName}: ${token.raw}`);
    switch (field.kind) {
      case "bool":
        if (token.raw !== "true" && token.raw !== "false") throw invalid();
        return token.raw === "true" ? 1n : 0n;
      case "string":
        if (token.kind !== "string") throw invalid();
        return Buffer.from(reader.text(token));
      case "bytes": {
        const bytes = token.kind === "string" ? fromBase64(reader.text(token)) : undefined;
        if (bytes === undefined) throw invalid();
        return bytes;
      }
      case "enum": {
        if (token.kind === "string") {
          const number = field.numbers.get(reader.text(token));
          return number === undefined ? undefined : BigInt(number);
        }
        const number = token.kind === "number" ? integer(token.raw) : undefined;
        if (number === undefined || BigInt.asIntN(32, number) !== number) throw invalid();
        return number;
      }
      default: {
        const text = token.kind === "string" ? reader.text(token) : token.raw;
        const number = token.kind === "string" || token.kind === "number" ? integer(text) : undefined;
        if (number === undefined || !fits(field.kind, number)) throw invalid();
        return number;
      }
    }
  }
}

/** Parses a JSON number as an integer, including `1e2` and `2.0`. Returns undefined if it is not an integer. */
function integer(text: string): bigint | undefined {
  const match = /^(-?)(0|[1-9]\d{0,64})(?:\.(\d{1,64}))?(?:[eE]([+-]?\d{1,4}))?$/.exec(text);
  if (match === null) return undefined;
  const [, sign, whole, fraction = "", exponentText = "0"] = match;
  const digits = (whole + fraction).replace(/^0+(?=\d)/, "");
  const exponent = Number(exponentText) - fraction.length;
  if (digits === "0" || /^0+$/.test(digits)) return 0n;
  if (exponent > exponentMax || -exponent > digits.length) return undefined;
  let magnitude: bigint;
  if (exponent >= 0) {
    magnitude = BigInt(digits + "0".repeat(exponent));
  } else {
    if (!/^0*$/.test(digits.slice(exponent))) return undefined;
    magnitude = BigInt(digits.slice(0, exponent) || "0");
  }
  return sign === "-" ? -magnitude : magnitude;
}

function fits(kind: "int64" | "uint64" | "uint32", number: bigint): boolean {
  if (kind === "int64") return BigInt.asIntN(64, number) === number;
  return BigInt.asUintN(kind === "uint64" ? 64 : 32, number) === number;
}

/** Decodes standard or URL-safe base64, with or without padding. Returns undefined if the text is invalid. */
function fromBase64(text: string): Uint8Array | undefined {
  const plain = /[\r\n]/.test(text) ? withoutLineBreaks(text) : text;
  const isUrl = /[-_]/.test(plain);
  const body = plain.length % 4 === 0 ? plain.replace(/={1,2}$/, "") : plain;
  if (body.length % 4 === 1) return undefined;
  if (!(isUrl ? /^[\w-]*$/ : /^[A-Za-z0-9+/]*$/).test(body)) return undefined;
  return Buffer.from(body, "base64");
}

/** `replace` is too slow for millions of matches. */
function withoutLineBreaks(text: string): string {
  const bytes = Buffer.from(text);
  let length = 0;
  for (let index = 0; index < bytes.length; index++) {
    if (bytes[index] !== 0x0a && bytes[index] !== 0x0d) bytes[length++] = bytes[index];
  }
  return bytes.toString("latin1", 0, length);
}
