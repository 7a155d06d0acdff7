/** `AuthUserAddRequest` with the unknown fields of its options, which etcd stores in the user's row. */
import { emptyBytes } from "../base/bytes.ts";
import { encodeWithNames } from "./exact-names.ts";
import { UserAddOptions } from "./gen/authpb/auth.ts";
import { AuthUserAddRequest } from "./gen/etcdserverpb/rpc.ts";
import { bytesField, WireReader } from "./hot/wire-reader.ts";
import { MessageBuilder } from "./message-builder.ts";

const optionsField = 3;
const noPasswordField = 1;

/** The options of an encoded request, as a view. @throws {WireError} */
export function encodedOptionsOf(request: Uint8Array): Uint8Array | undefined {
  return bytesField(request, optionsField);
}

/** The result is owned. @throws {WireError} */
export function unknownOptionsOf(request: Uint8Array): Uint8Array {
  const reader = new WireReader(encodedOptionsOf(request) ?? emptyBytes);
  const unknown = new MessageBuilder();
  while (reader.hasMore) {
    const start = reader.at;
    const tag = reader.tag();
    reader.skip(tag);
    if (tag >>> 3 !== noPasswordField) unknown.append(reader.bytes.subarray(start, reader.at));
  }
  return unknown.bytes;
}

export function encodeUserAdd({ options, ...fields }: AuthUserAddRequest, unknownOptions: Uint8Array): Uint8Array {
  const output = new MessageBuilder();
  output.append(encodeWithNames(AuthUserAddRequest, { ...fields, options: undefined, hashedPassword: "" }));
  if (options !== undefined) {
    output.bytesField(optionsField, Buffer.concat([UserAddOptions.encode(options).finish(), unknownOptions]));
  }
  output.append(
    AuthUserAddRequest.encode(AuthUserAddRequest.create({ hashedPassword: fields.hashedPassword })).finish(),
  );
  return output.bytes;
}
