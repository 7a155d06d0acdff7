/** Builds values in Kubernetes' protobuf storage format, field by field. */
import { deflateRawSync } from "node:zlib";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { updateCrc32c } from "../../src/base/crc32c.ts";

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

/** The compression frame of Kubernetes 1.38. */
export function frame(algorithm: number, body: Uint8Array): Buffer {
  const head = Buffer.from([0, 0x6b, 0x38, 0x73, algorithm]);
  const checksum = Buffer.alloc(4);
  checksum.writeUInt32LE(updateCrc32c(updateCrc32c(0, head), body));
  return Buffer.concat([head, checksum, body]);
}

export function compressed(value: Uint8Array, declared = value.length): Buffer {
  return frame(1, Buffer.concat([message([1, declared]).subarray(1), deflateRawSync(value)]));
}
