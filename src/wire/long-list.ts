/** Encodes and decodes, in steps, a message that ends in a repeated field of any length. */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { WireReader, WireType } from "./hot/wire-reader.ts";
import { MessageBuilder } from "./message-builder.ts";

export interface LongList<Item> {
  /** The number of the repeated field. */
  readonly field: number;
  readonly items: Iterable<Item>;
  readonly encode: (item: Item) => Uint8Array;
}

/** @param head - the encoded fields before the list. */
export function* encodeWithList<Item>(head: Uint8Array, list: LongList<Item>, meter: WorkMeter): Steps<Uint8Array> {
  const output = new MessageBuilder();
  output.append(head);
  for (const item of list.items) {
    const bytes = list.encode(item);
    output.bytesField(list.field, bytes);
    if (meter.spendBytes(bytes.length)) yield;
  }
  return output.bytes;
}

/** @returns the other fields, still encoded, and the list. @throws {WireError} */
export function* decodeWithList<Item>(
  bytes: Uint8Array,
  field: number,
  decode: (view: Uint8Array) => Item,
  meter: WorkMeter,
): Steps<{ head: Uint8Array; items: Item[] }> {
  const reader = new WireReader(bytes);
  const head = new MessageBuilder();
  const items: Item[] = [];
  while (reader.hasMore) {
    const start = reader.at;
    const tag = reader.tag();
    if (tag === field * 8 + WireType.Bytes) {
      items.push(decode(reader.view()));
    } else {
      reader.skip(tag);
      head.append(bytes.subarray(start, reader.at));
    }
    if (meter.spend()) yield;
  }
  return { head: head.bytes, items };
}
