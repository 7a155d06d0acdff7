/** How an object is stored, which decides whether an API server can read it. */
import type { DecodedValue } from "../kubernetes/decode.ts";
import type { Encryption } from "../kubernetes/encryption-config.ts";
import { arrayAt, fieldAt, type Json, stringAt } from "../kubernetes/json.ts";

/** What an encrypted value hides is empty. */
export interface StoredForm {
  /** Such as `aescbc key key1`, or {@link unencrypted}. */
  readonly encryption: string;
  readonly apiVersion: string;
  readonly kind: string;
  /** `protobuf`, `json` or `cbor`. */
  readonly encoding: string;
  readonly isCompressed: boolean;
}

/** What a CustomResourceDefinition accepts from storage. */
export interface Definition {
  readonly kind: string;
  readonly isNamespaced: boolean;
  /** Each with its group. The API server reads versions that it does not serve, too. */
  readonly versions: readonly string[];
  /** Those that Kubernetes does not allow to be dropped from `versions`. */
  readonly storedVersions: readonly string[];
}

export const unencrypted = "no encryption";

export function encryptionText({ provider, keyName }: Encryption): string {
  return provider === "identity" ? unencrypted : `${provider} key ${keyName}`;
}

/** Shares one object between equal forms, because a plan may have a million keys. */
const forms = new Map<string, StoredForm>();
const formsMax = 10_000;

export function storedFormOf(decoded: DecodedValue): StoredForm {
  const object = "object" in decoded ? decoded.object : null;
  const encryption = decoded.format === "encrypted" ? decoded : decoded.decrypted;
  const form = {
    encryption: encryption === undefined ? unencrypted : encryptionText(encryption),
    apiVersion: stringAt(object, "apiVersion"),
    kind: stringAt(object, "kind"),
    encoding: object === null ? "" : decoded.format,
    isCompressed: decoded.isCompressed,
  };
  return forms.size < formsMax ? forms.getOrInsert(JSON.stringify(form), form) : form;
}

/** @returns undefined if the object names no version. */
export function definitionOf(object: Json): Definition | undefined {
  const spec = fieldAt(object, "spec");
  const withGroup = (names: readonly (Json | undefined)[]): string[] =>
    [...new Set(names)].flatMap((name) => (typeof name === "string" ? `${stringAt(spec, "group")}/${name}` : []));
  const listed = arrayAt(spec, "versions");
  const versions = withGroup([fieldAt(spec, "version"), ...listed.map((each) => fieldAt(each, "name"))]);
  const storage = listed.filter((each) => fieldAt(each, "storage") === true).map((each) => fieldAt(each, "name"));
  if (versions.length === 0) return undefined;
  return {
    kind: stringAt(spec, "names", "kind"),
    isNamespaced: stringAt(spec, "scope") !== "Cluster",
    versions,
    storedVersions: withGroup([...storage, ...arrayAt(object, "status", "storedVersions")]),
  };
}
