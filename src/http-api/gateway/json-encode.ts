/**
 * Converts protobuf bytes to JSON, with the field names of the .proto files, 64-bit integers as strings, bytes as
 * base64 and enums by name. Zero values are omitted. The member encodes the elements of a repeated field consecutively,
 * so one pass suffices, and a large response is converted chunk by chunk.
 */
import { assert } from "../../base/assert.ts";
import { asBuffer, copyBytes, joinBytes } from "../../base/bytes.ts";
import { WireReader, WireType } from "../../wire/hot/wire-reader.ts";
import type { Field, MessageType } from "../../wire/message-type.ts";

/** A tag and a 64-bit varint. */
const fieldHeaderBytesMax = 15;

/** Compact, without a final newline. */
export function messageToJsonText(type: MessageType, bytes: Uint8Array): string {
  return new JsonEncoder(type, bytes.length).push(bytes);
}

/** A message whose closing brace has not been written. */
interface OpenMessage {
  readonly type: MessageType;
  readonly end: number;
  lastField: Field | undefined;
}

/**
 * Converts one message that arrives in arbitrary chunks. It buffers at most one string; keys and values are converted
 * as they arrive.
 */
export class JsonEncoder {
  readonly #size: number;
  readonly #open: OpenMessage[];
  #text = "{";
  /** The offset of the first byte that is not converted. */
  #offset = 0;
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #neededBytes = 0;
  /** The rest of a bytes field whose opening quote has been written. */
  #valueBytesLeft = 0;

  constructor(type: MessageType, size: number) {
    this.#size = size;
    this.#open = [{ type, end: size, lastField: undefined }];
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  /** @param chunk - borrowed. @returns the next part of the text, possibly empty. */
  push(chunk: Uint8Array): string {
    this.#bufferedBytes += chunk.length;
    if (this.#bufferedBytes < this.#neededBytes) {
      this.#buffered.push(copyBytes(chunk));
      return "";
    }
    const bytes = this.#buffered.length === 0 ? chunk : joinBytes([...this.#buffered, chunk], this.#bufferedBytes);
    const rest = bytes.subarray(this.#convert(new WireReader(bytes)));
    this.#buffered = rest.length === 0 ? [] : [copyBytes(rest)];
    this.#bufferedBytes = rest.length;
    const text = this.#text;
    this.#text = "";
    return text;
  }

  /** @returns the bytes consumed. */
  #convert(reader: WireReader): number {
    for (let message = this.#open.at(-1); message !== undefined; message = this.#open.at(-1)) {
      const start = reader.at;
      assert(this.#offset <= message.end, "a field ends inside its message");
      if (this.#offset === message.end) {
        this.#text += message.lastField?.isRepeated === true ? "]}" : "}";
        this.#open.pop();
      } else if (this.#valueBytesLeft > 0 ? this.#valuePart(reader) : this.#field(reader, message)) {
        this.#offset += reader.at - start;
      } else {
        return start;
      }
    }
    return reader.at;
  }

  /** Continues a bytes field, in base64's groups of three bytes. @returns false if more input is needed. */
  #valuePart(reader: WireReader): boolean {
    const available = reader.end - reader.at;
    const size = available >= this.#valueBytesLeft ? this.#valueBytesLeft : available - (available % 3);
    this.#neededBytes = Math.min(3, this.#valueBytesLeft);
    if (size === 0) return false;
    this.#text += asBuffer(reader.bytes).toString("base64", reader.at, reader.at + size);
    reader.at += size;
    this.#valueBytesLeft -= size;
    if (this.#valueBytesLeft === 0) this.#text += '"';
    return true;
  }

  /** Converts a scalar field or opens an embedded message. @returns false if more input is needed. */
  #field(reader: WireReader, message: OpenMessage): boolean {
    const start = reader.at;
    this.#neededBytes = Math.min(fieldHeaderBytesMax, this.#size - this.#offset);
    if (reader.end - start < this.#neededBytes) return false;
    const tag = reader.tag();
    const field = message.type.byNumber.get(tag >>> 3);
    const valueStart = reader.at;
    reader.varint();
    const isZero = reader.low === 0 && reader.high === 0;
    this.#neededBytes = reader.at - start + ((tag & 7) === WireType.Bytes ? reader.low : 0);
    if (field?.kind === "message") {
      this.#text += `${separator(message, field)}{`;
      this.#open.push({ type: field.type, end: this.#offset + this.#neededBytes, lastField: undefined });
      return true;
    }
    if (reader.end - start < this.#neededBytes) {
      if (field?.kind !== "bytes") return false;
      this.#text += `${separator(message, field)}"`;
      this.#valueBytesLeft = reader.low;
      return true;
    }
    reader.at = valueStart;
    if (field === undefined || (isZero && !field.isRepeated && field.oneof === undefined)) reader.skip(tag);
    else this.#text += separator(message, field) + scalarText(field, reader);
    return true;
  }
}

/** The text before a value of `field`, which becomes the message's last field. */
function separator(message: OpenMessage, field: Field): string {
  const last = message.lastField;
  if (field === last) return ",";
  message.lastField = field;
  const name = `"${field.name}":${field.isRepeated ? "[" : ""}`;
  if (last === undefined) return name;
  return last.isRepeated ? `],${name}` : `,${name}`;
}

function scalarText(field: Exclude<Field, { kind: "message" }>, reader: WireReader): string {
  switch (field.kind) {
    case "bytes":
      return `"${asBuffer(reader.view()).toString("base64")}"`;
    case "string":
      return JSON.stringify(asBuffer(reader.view()).toString());
    case "bool":
      return String(reader.bool());
    case "enum": {
      const number = reader.int32();
      const name = field.names.get(number);
      return name === undefined ? String(number) : `"${name}"`;
    }
    case "int64":
      return `"${reader.bigInt64()}"`;
    case "uint64":
      return `"${reader.bigUint64()}"`;
    default:
      return String(reader.int32() >>> 0);
  }
}
