/** The key ranges that a role may read and write. Every user may read their own account and roles. */
import { isClientError } from "../../../client/client-error.ts";
import { methods } from "../../../client/methods.ts";
import { reasons } from "../../../wire/errors.ts";
import { Permission_Type } from "../../../wire/gen/authpb/auth.ts";
import { type KeyRange, prefixRange, rangeOf, toByteString } from "./byte-string.ts";
import type { Reader } from "./reader.ts";

export interface Grants {
  readonly reads: readonly KeyRange[];
  readonly writes: readonly KeyRange[];
}

/** @throws {ClientError} */
export async function rolesOf({ client, options }: Reader, user: string): Promise<string[]> {
  return (await client.call(methods.userGet, { name: user }, options)).roles;
}

/** Undefined if the role does not exist. @throws {ClientError} */
export async function grantsOf({ client, options }: Reader, role: string): Promise<Grants | undefined> {
  // It needs no permissions, and can be granted without being created.
  if (role === "root") return { reads: [prefixRange("")], writes: [prefixRange("")] };
  try {
    const { perm } = await client.call(methods.roleGet, { role }, options);
    const except = (type: Permission_Type): KeyRange[] =>
      perm
        .filter(({ permType }) => permType !== type)
        .map(({ key, rangeEnd }) => rangeOf(toByteString(key), toByteString(rangeEnd)));
    return { reads: except(Permission_Type.WRITE), writes: except(Permission_Type.READ) };
  } catch (error) {
    if (isClientError(error, reasons.roleNotFound.message)) return undefined;
    throw error;
  }
}
