/** Builds values in Kubernetes' protobuf storage format, field by field. */
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

type Field = readonly [number: number, value: number | string | Uint8Array];

export function message(...fields: readonly Field[]): Buffer {
  const writer = new BinaryWriter();
  for (const [number, value] of fields) {
    if (typeof value === "number") writer.tag(number, WireType.Varint).int64(value);
    else writer.tag(number, WireType.LengthDelimited).bytes(Buffer.from(value));
  }
  return Buffer.from(writer.finish());
}

export function protobufObject(apiVersion: string, kind: string, ...fields: readonly Field[]): Buffer {
  const envelope = message([1, message([1, apiVersion], [2, kind])], [2, message(...fields)]);
  return Buffer.concat([Buffer.from("k8s\0"), envelope]);
}
