/** Valid protobuf encodings that generated clients never produce. */
import type { MessageType } from "../../../src/wire/message-type.ts";
import { isList, isMessage, type Message, type Value } from "../message.ts";
import type { Dice } from "./dice.ts";

/** Field 99 as a varint, bytes, fixed32 and fixed64, and as a varint with padding. */
const unknownFields = ["980601", "9a06026869", "9d0601020304", "99060102030405060708", "9806818000"];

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
