/** Recognizes the format of a stored value by its first bytes and decodes it. Nothing is masked here: see view.ts. */
import { asBuffer } from "../../base/bytes.ts";
import { messageOf } from "../../base/errors.ts";
import { decodeCbor, isCbor } from "./cbor.ts";
import { decompress, isCompressed } from "./compression.ts";
import { type Json, parseJson } from "./json.ts";
import { decodeProtobuf, isProtobuf } from "./protobuf.ts";
import { plainText } from "./text.ts";

type Content =
  | { readonly format: "protobuf" | "cbor"; readonly object: Json }
  | { readonly format: "json"; readonly object: Json; readonly text: string }
  | { readonly format: "text"; readonly text: string }
  /** Encrypted at rest by the API server. */
  | { readonly format: "encrypted"; readonly provider: string; readonly keyName: string }
  /** `problem`: why a value with the signature of a Kubernetes format could not be decoded. */
  | { readonly format: "binary"; readonly problem?: string };

export type DecodedValue = Content & { readonly isCompressed: boolean };

const encryptionHeader = /^k8s:enc:([a-z]+):(v\d+):([^:]{0,200}):/;
const encryptionHeaderBytesMax = 256;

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
  const header = encryptionHeader.exec(asBuffer(bytes).toString("latin1", 0, encryptionHeaderBytesMax));
  if (header !== null) {
    const [, name, version, keyName] = header;
    return { format: "encrypted", provider: name === "kms" ? `kms ${version}` : name, keyName };
  }
  const text = plainText(bytes);
  if (text === undefined) return { format: "binary" };
  try {
    if (/^\s*[{[]/.test(text)) return { format: "json", object: parseJson(text), text };
  } catch {
    // Text that only starts like JSON.
  }
  return { format: "text", text };
}
