/**
 * Converts protobuf messages to and from the JSON that etcd prints, with the field names of the .proto files. It uses
 * protobuf-es and the generated descriptors, so it is independent of the product's codecs.
 */
import {
  createFileRegistry,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import descriptors from "../fixtures/descriptors.json" with { type: "json" };

const registry = createFileRegistry(fromJson(FileDescriptorSetSchema, descriptors as unknown as JsonValue));

export function schemaOf(typeName: string): DescMessage {
  const schema = registry.getMessage(typeName);
  if (schema === undefined) throw new Error(`unknown message ${typeName}`);
  return schema;
}

/** @param typeName - for example `mvccpb.KeyValue`. */
export function protoToJson(typeName: string, bytes: Uint8Array): JsonValue {
  const schema = schemaOf(typeName);
  return toJson(schema, fromBinary(schema, bytes), { useProtoFieldName: true });
}

export function jsonToProto(typeName: string, json: JsonValue): Uint8Array {
  const schema = schemaOf(typeName);
  return toBinary(schema, fromJson(schema, json));
}
