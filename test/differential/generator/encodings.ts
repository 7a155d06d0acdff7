/** Protobuf encodings that generated clients never produce. */
import type { MessageType } from "../../../src/wire/message-type.ts";
import { isList, isMessage, type Message, messagesOf, type Value } from "../message.ts";
import type { Dice } from "./dice.ts";

/** Field 99 as a varint, bytes, fixed32 and fixed64, and as a varint with padding. */
const unknownFields = ["980601", "9a06026869", "9d0601020304", "99060102030405060708", "9806818000"];

/**
 * Unknown fields that only some upstream versions accept, and then keep in the entry: two groups, excess bits in a varint, a
 * length and a tag, field 2^29 + 1, and field 1 as a fixed32. quorate rejects most of them in a request.
 */
const unusualFields = [
  "7b08017c",
  "7b00000a017c0c",
  "78ffffffffffffffffff7f",
  "7a8180808080808080807e41",
  "f880808080808080807e01",
  "888080801009",
  "0d01020304",
];

/** Adds one such field to a message, or to a message in it. */
export function withUnusualField(dice: Dice, message: Message): Message {
  const nested = Object.keys(message).filter((name) => messagesOf(message, name).some((item) => !("$length" in item)));
  if (nested.length === 0 || dice.chance(0.3)) return { ...message, $raw: dice.pick(unusualFields) };
  const name = dice.pick(nested);
  const items = messagesOf(message, name);
  const at = dice.below(items.length);
  const changed = withUnusualField(dice, items[at]);
  return { ...message, [name]: isList(message[name]) ? items.with(at, changed) : changed };
}

/** Changes the encoding of a message and of the messages in it, but not their meaning. */
export function reencode(dice: Dice, type: MessageType, message: Message): Message {
  let fields: [string, Value | undefined][] = [];
  for (const field of type.byNumber.values()) {
    let value = message[field.name];
    if (field.kind === "message") {
      const nested = (item: Value): Value => (isMessage(item) ? reencode(dice, field.type, item) : item);
      if (value !== undefined) value = isList(value) ? value.map(nested) : nested(value);
    } else if (!field.isRepeated && field.oneof === undefined && dice.chance(0.25)) {
      const isText = field.kind === "bytes" || field.kind === "string";
      // An explicit zero, alone or after another value; a value after another value; a bool other than 1.
      const last = value === true ? dice.pick([1, 2, 2 ** 32]) : (value ?? (isText ? "" : 0));
      value = dice.chance(0.5) ? last : [isText ? "q" : 1, last];
    }
    fields.push([field.name, value]);
  }
  if (dice.chance(0.3)) fields = fields.toReversed();
  return { ...Object.fromEntries(fields), $raw: dice.maybe(0.3, () => dice.pick(unknownFields)) };
}
