/**
 * A request is *wide* if it has too many fields to decode in one event-loop iteration. The size limit does not prevent this:
 * a field takes two bytes, and protobuf allows any field to occur any number of times.
 *
 * The server normalizes a wide request in steps before a handler sees it, with no object per field. Only a transaction can
 * still be wide afterwards.
 */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { EtcdError } from "./errors.ts";
import { txnDepthMax } from "./hot/txn-request.ts";
import { WireReader, WireType } from "./hot/wire-reader.ts";
import { MessageBuilder } from "./message-builder.ts";
import { type Field, messageType, type MessageType } from "./message-type.ts";
import { WireError } from "./wire-error.ts";

/** Maximum number of fields, over all nesting levels, in a request that is not wide. */
const narrowFieldsMax = 2048;
/** Shorter requests are cheap whatever they contain. */
const uncountedBytesMax = 128;
/** Peer URLs are the only list of strings in any request. */
const peerUrlsMax = narrowFieldsMax;
/** Only transactions nest, with two messages per level. */
const depthMax = 2 * (txnDepthMax + 1);
/** Skipping a field costs a fraction of a work unit. */
const skipUnits = 1 / 16;

/**
 * The number of fields, as a measure of decoding cost, or Infinity if the request is wide. The counting itself is
 * bounded.
 */
export function widthOf(type: MessageType, bytes: Uint8Array): number {
  if (bytes.length <= uncountedBytesMax) return 0;
  try {
    const left = countDown(type, new WireReader(bytes), narrowFieldsMax);
    return left < 0 ? Infinity : narrowFieldsMax - left;
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    // The handler's decoder may continue past this error, so assume the worst case.
    return bytes.length > narrowFieldsMax ? Infinity : bytes.length;
  }
}

export function isWideTxn(bytes: Uint8Array): boolean {
  return bytes.length > narrowFieldsMax && widthOf(messageType("etcdserverpb.TxnRequest"), bytes) === Infinity;
}

/** @returns `allowance` minus the number of fields; stops counting below zero. */
function countDown(type: MessageType, reader: WireReader, allowance: number): number {
  let left = allowance;
  while (reader.hasMore && --left >= 0) {
    const tag = reader.tag();
    const field = (tag & 7) === WireType.Bytes ? type.byNumber.get(tag >>> 3) : undefined;
    if (field?.kind !== "message" && field?.kind !== "enum") {
      reader.skip(tag);
      continue;
    }
    const outer = reader.enter();
    left = field.kind === "message" ? countDown(field.type, reader, left) : left - (reader.end - reader.at);
    reader.leave(outer);
  }
  return left;
}

/**
 * Re-encodes a request in field order, without unknown fields, zero values, overwritten values and repeated watch filters.
 *
 * @throws {EtcdError} `unmarshalling`, `tooManyOps`, `memberBadUrls`.
 */
export function* normalizeRequest(type: MessageType, bytes: Uint8Array, meter: WorkMeter): Steps<Uint8Array> {
  const output = new MessageBuilder();
  try {
    yield* new Normalizer(new WireReader(bytes), output, meter).message(type, 0);
  } catch (cause) {
    throw cause instanceof WireError ? new EtcdError("unmarshalling", { cause, detail: cause.message }) : cause;
  }
  return output.bytes;
}

/** The offset of a field's tag: the first occurrence of a repeated field, the last of any other field or oneof. */
interface Occurrence {
  field: Field;
  offset: number;
}

class Normalizer {
  readonly #reader: WireReader;
  readonly #output: MessageBuilder;
  readonly #meter: WorkMeter;

  constructor(reader: WireReader, output: MessageBuilder, meter: WorkMeter) {
    this.#reader = reader;
    this.#output = output;
    this.#meter = meter;
  }

  *message(type: MessageType, depth: number): Steps<void> {
    if (depth > depthMax) throw new EtcdError("tooManyOps");
    const reader = this.#reader;
    const found: Occurrence[] = [];
    while (reader.hasMore) {
      this.#locateField(type, found);
      if (this.#meter.spend(skipUnits)) yield;
    }
    for (const { field, offset } of found.sort((a, b) => a.field.number - b.field.number)) {
      reader.at = offset;
      if (field.isRepeated && field.kind === "enum") yield* this.#enumSet(field);
      else yield* this.#values(field, depth);
    }
  }

  #locateField(type: MessageType, found: Occurrence[]): void {
    const offset = this.#reader.at;
    const tag = this.#reader.tag();
    const field = type.byNumber.get(tag >>> 3);
    if (field !== undefined) {
      checkWireType(field, tag & 7);
      const earlier = found.find((each) => (each.field.oneof ?? each.field) === (field.oneof ?? field));
      if (earlier === undefined) found.push({ field, offset });
      else if (!field.isRepeated) [earlier.field, earlier.offset] = [field, offset];
    }
    this.#reader.skip(tag);
  }

  *#values(field: Field, depth: number): Steps<void> {
    const reader = this.#reader;
    let count = 0;
    do {
      const before = this.#output.length;
      const tag = reader.tag();
      if (tag >>> 3 !== field.number) {
        reader.skip(tag);
      } else if (field.kind === "message") {
        const outer = reader.enter();
        const start = this.#output.beginMessage(field.number);
        if (reader.hasMore) yield* this.message(field.type, depth + 1);
        this.#output.endMessage(start);
        reader.leave(outer);
      } else {
        if (++count > peerUrlsMax) throw new EtcdError("memberBadUrls");
        this.#scalar(field);
      }
      if (this.#meter.spendBytes(this.#output.length - before)) yield;
    } while (field.isRepeated && reader.hasMore);
  }

  #scalar(field: Field): void {
    const keepsZero = field.isRepeated || field.oneof !== undefined;
    if (isLengthDelimited(field)) {
      const value = this.#reader.view();
      if (value.length > 0 || keepsZero) this.#output.bytesField(field.number, value);
    } else {
      const value = this.#reader.bigUint64();
      if (value !== 0n || keepsZero) this.#output.varintField(field.number, value);
    }
  }

  /** Watch filters, packed or not: a set in which unknown values have no effect. */
  *#enumSet(field: Extract<Field, { kind: "enum" }>): Steps<void> {
    const reader = this.#reader;
    const unseen = new Set(field.names.keys());
    let packedEnd = 0;
    while (reader.hasMore) {
      const tag = reader.at < packedEnd ? field.number * 8 : reader.tag();
      if (tag >>> 3 !== field.number) reader.skip(tag);
      else if ((tag & 7) === WireType.Bytes) packedEnd = reader.length() + reader.at;
      else if (unseen.delete(reader.int32())) this.#output.varintField(field.number, BigInt(reader.low));
      if (this.#meter.spend(skipUnits)) yield;
    }
  }
}

function isLengthDelimited({ kind }: Field): boolean {
  return kind === "message" || kind === "bytes" || kind === "string";
}

function checkWireType(field: Field, wireType: number): void {
  if (wireType === (isLengthDelimited(field) ? WireType.Bytes : WireType.Varint)) return;
  if (field.isRepeated && wireType === WireType.Bytes) return;
  const goName = field.jsonName[0].toUpperCase() + field.jsonName.slice(1);
  throw new WireError(`proto: wrong wireType = ${wireType} for field ${goName}`);
}
