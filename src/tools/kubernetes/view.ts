/** What commands and the console show for a stored value. Credentials are masked unless the caller asks for them. */
import { asBuffer } from "../../base/bytes.ts";
import { humanSize } from "../../base/human-size.ts";
import { type DecodedValue, decodeStored } from "./decode.ts";
import type { Decryptor } from "./encryption-config.ts";
import { isObject, type Json, type JsonObject, stringAt } from "./json.ts";
import { type Counterpart, isSecretKey, mask, maskObject } from "./mask.ts";
import { yamlText } from "./yaml.ts";

export interface StoredValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Becomes `metadata.resourceVersion`, which is not stored. 0 leaves it out. */
  readonly modRevision: bigint;
}

export interface ViewOptions {
  readonly revealSecrets?: boolean;
  readonly showManagedFields?: boolean;
  readonly decryptor?: Decryptor | undefined;
}

export interface ValueView {
  readonly format: DecodedValue["format"];
  /** Such as `v1 Pod, protobuf, 1.2 kB`. Not escaped. */
  readonly label: string;
  readonly size: number;
  readonly isCompressed: boolean;
  /** Set for Kubernetes objects. */
  readonly apiVersion?: string;
  readonly kind?: string;
  /** Set for protobuf, JSON and CBOR. */
  readonly object?: Json;
  /** YAML for Kubernetes objects, stored text as it is, a hex dump of binary data, nothing if encrypted. Not escaped. */
  readonly text: string;
  readonly isMasked: boolean;
  /** The stored bytes; undefined while they hold something that is masked. */
  readonly raw: Uint8Array | undefined;
  /** Why a value with the signature of a Kubernetes format could not be decoded or decrypted. */
  readonly problem?: string;
}

/** A hex dump is five times as large as its input. */
export const dumpBytesMax = 64 * 1024;

/** Never throws. @param counterpart - the other side of a diff. */
export function viewValue(stored: StoredValue, options: ViewOptions = {}, counterpart?: Counterpart): ValueView {
  const decoded = decodeStored(stored, options.decryptor);
  const { format, isCompressed } = decoded;
  const size = stored.value.length;
  const common = { format, size, isCompressed, isMasked: false, raw: stored.value };
  const cipher = decoded.decrypted && `, decrypted (${decoded.decrypted.provider}, key ${decoded.decrypted.keyName})`;
  const label = `${format}${isCompressed ? ", compressed" : ""}${cipher ?? ""}, ${humanSize(size)}`;
  const withheld = { isMasked: true, raw: undefined };
  const masks = options.revealSecrets !== true;
  if (format === "encrypted") {
    const origin = `${decoded.provider}, key ${decoded.keyName}`;
    const failure = decoded.problem === undefined ? {} : { problem: decoded.problem };
    return { ...common, ...failure, label: `encrypted at rest (${origin}), ${humanSize(size)}`, text: "" };
  }
  if ("object" in decoded && isKubernetesObject(decoded.object)) {
    const [apiVersion, kind] = [stringAt(decoded.object, "apiVersion"), stringAt(decoded.object, "kind")];
    const whole = withMetadata(decoded.object, stored.modRevision, options);
    const masked = masks ? maskObject(whole, counterpart) : undefined;
    const object = masked ?? whole;
    const view = { ...common, label: `${apiVersion} ${kind}, ${label}`, apiVersion, kind, object };
    return { ...view, text: yamlText(object), ...(masked && withheld) };
  }
  const problem = "problem" in decoded ? decoded.problem : undefined;
  const described = { ...common, label, ...(problem === undefined ? {} : { problem }) };
  // A value that cannot be decoded may be a Secret under any key.
  if (masks && (problem !== undefined || isSecretKey(asBuffer(stored.key).toString("latin1")))) {
    return { ...described, ...withheld, text: counterpart === undefined ? mask : `${mask} (${counterpart.suffix})` };
  }
  if (format === "binary") return { ...described, text: hexDump(stored.value) };
  if (format === "text") return { ...described, text: decoded.text };
  return { ...described, object: decoded.object, text: format === "json" ? decoded.text : yamlText(decoded.object) };
}

function isKubernetesObject(object: Json): object is JsonObject {
  return stringAt(object, "kind") !== "" && stringAt(object, "apiVersion") !== "";
}

function withMetadata(object: JsonObject, revision: bigint, { showManagedFields }: ViewOptions): JsonObject {
  if (!isObject(object["metadata"])) return object;
  const metadata = { ...object["metadata"] };
  if (revision > 0n) metadata["resourceVersion"] = String(revision);
  if (showManagedFields !== true) delete metadata["managedFields"];
  return { ...object, metadata };
}

/** At most the first 64 KiB. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let offset = 0; offset < Math.min(bytes.length, dumpBytesMax); offset += 16) {
    const row = asBuffer(bytes.subarray(offset, offset + 16));
    const hex = row.toString("hex").replace(/../g, "$& ").padEnd(48);
    lines.push(`${offset.toString(16).padStart(8, "0")}  ${hex} ${row.toString("latin1").replace(/[^ -~]/g, ".")}\n`);
  }
  if (bytes.length > dumpBytesMax) lines.push(`... ${bytes.length - dumpBytesMax} more bytes\n`);
  return lines.join("");
}
