/**
 * Finds the fields of a protobuf message that a hand-written codec or printer ignores. The fields come from the `.proto` files,
 * so a field that is added there is tested without a change to any test.
 */
import { isDeepStrictEqual } from "node:util";
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { schemaOf } from "./proto-json.ts";

type Path = readonly DescField[];

/**
 * For each field, at any depth, passes two encoded messages that differ only in that field to `convert`.
 *
 * @param typeName - for example `etcdserverpb.PutResponse`.
 * @returns the fields for which both results are equal, as paths such as `header.raft_term`.
 */
export function missedFields(typeName: string, convert: (bytes: Uint8Array) => unknown): string[] {
  const type = schemaOf(typeName);
  const isMissed = (path: Path): boolean =>
    isDeepStrictEqual(convert(encode(type, [], path, false)), convert(encode(type, [], path, true)));
  const missedWithin = (message: DescMessage, parents: Path): Path[] =>
    message.fields.flatMap((field) => {
      const path = [...parents, field];
      const nested = expandedType(field, parents);
      if (nested === undefined) return isMissed(path) ? [path] : [];
      return missedWithin(nested, path);
    });
  return missedWithin(type, []).map((path) => path.map(({ name }) => name).join("."));
}

/** The type of a message field, unless it has no fields or contains itself. Such a field is only present or absent. */
function expandedType({ message, parent }: DescField, parents: Path): DescMessage | undefined {
  const isRecursive = message === parent || parents.some((field) => field.parent === message);
  return isRecursive || message?.fields.length === 0 ? undefined : message;
}

/** Sets every field to 1, or to "a". Of a oneof it sets the field on `target`, or else the first. */
function encode(message: DescMessage, parents: Path, target: Path, isChanged: boolean): Uint8Array {
  const writer = new BinaryWriter();
  const onTarget = parents.every((field, at) => field === target[at]) ? target[parents.length] : undefined;
  for (const field of message.fields) {
    const { oneof, number } = field;
    if (oneof !== undefined && field !== (onTarget?.oneof === oneof ? onTarget : oneof.fields[0])) continue;
    const differs = isChanged && field === onTarget;
    const nested = expandedType(field, parents);
    if (nested !== undefined) {
      writer.tag(number, WireType.LengthDelimited).bytes(encode(nested, [...parents, field], target, isChanged));
    } else if (field.message !== undefined) {
      if (!differs) writer.tag(number, WireType.LengthDelimited).bytes(new Uint8Array());
    } else if (field.scalar === ScalarType.BYTES || field.scalar === ScalarType.STRING) {
      writer.tag(number, WireType.LengthDelimited).string(differs ? "b" : "a");
    } else {
      // etcd's other fields are all varints, and 0 is valid for each, including booleans and enums.
      writer.tag(number, WireType.Varint).uint32(differs ? 0 : 1);
    }
  }
  return writer.finish();
}
