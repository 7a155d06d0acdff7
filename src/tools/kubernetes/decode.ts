/** Recognizes the format of a stored value by its first bytes and decodes it. Nothing is masked here: see view.ts. */
import { messageOf } from "../../base/errors.ts";
import { decodeCbor, isCbor } from "./cbor.ts";
import { decompress, isCompressed } from "./compression.ts";
import { type Decryptor, type Encryption, encryptionOf } from "./encryption-config.ts";
import { type Json, parseJson } from "./json.ts";
import { decodeProtobuf, isProtobuf } from "./protobuf.ts";
import { plainText } from "./text.ts";

type Content =
  | { readonly format: "protobuf" | "cbor"; readonly object: Json }
  | { readonly format: "json"; readonly object: Json; readonly text: string }
  | { readonly format: "text"; readonly text: string }
  /** Encrypted at rest by the API server. `problem`: why the given keys do not decrypt it; a KMS value has none. */
  | ({ readonly format: "encrypted"; readonly problem?: string } & Encryption)
  /** `problem`: why a value with the signature of a Kubernetes format could not be decoded. */
  | { readonly format: "binary"; readonly problem?: string };

/** `decrypted`: how the value is encrypted in the store, if it was decrypted. */
export type DecodedValue = Content & { readonly isCompressed: boolean; readonly decrypted?: Encryption };

/** Decrypts a key's value if it can, and decodes it. Never throws. */
export function decodeStored(
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  decryptor: Decryptor | undefined,
): DecodedValue {
  const decoded = decodeValue(value);
  if (decoded.format !== "encrypted" || decryptor === undefined) return decoded;
  const result = decryptor.decrypt(key, value);
  if ("problem" in result) return result.isOpaque ? decoded : { ...decoded, problem: result.problem };
  return { ...decodeValue(result.value), decrypted: { provider: decoded.provider, keyName: decoded.keyName } };
}

/** Never throws. */
export function decodeValue(stored: Uint8Array): DecodedValue {
  const compressed = isCompressed(stored);
  try {
    return { ...decodeContent(compressed ? decompress(stored) : stored), isCompressed: compressed };
  } catch (error) {
    return { format: "binary", problem: messageOf(error), isCompressed: compressed };
  }
}

function decodeContent(bytes: Uint8Array): Content {
  if (isProtobuf(bytes)) return { format: "protobuf", object: decodeProtobuf(bytes) };
  if (isCbor(bytes)) return { format: "cbor", object: decodeCbor(bytes) };
  const encryption = encryptionOf(bytes);
  if (encryption !== undefined) return { format: "encrypted", ...encryption };
  const text = plainText(bytes);
  if (text === undefined) return { format: "binary" };
  try {
    if (/^\s*[{[]/.test(text)) return { format: "json", object: parseJson(text), text };
  } catch {
    // Text that only starts like JSON.
  }
  return { format: "text", text };
}
