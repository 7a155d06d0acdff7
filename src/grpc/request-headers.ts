/**
 * Parses the header list of a gRPC request into plain fields. It validates the request as HTTP/2 (RFC 9113 section 8.3)
 * and as gRPC, in grpc-go's order and with its messages.
 */
import { FieldKind, type HeaderField } from "../http2/header-field.ts";
import type { HeaderList } from "../http2/hpack-decoder.ts";

const noMetadata: readonly HeaderField[] = [];

/** Reused for the next request, so callers must copy the fields that they keep. */
export class RequestHeaders {
  /** False if the request is malformed (RFC 9113 section 8.1.1); the stream is then reset with PROTOCOL_ERROR. */
  valid = false;
  method = "";
  path = "";
  authorities = 0;
  contentType = "";
  encoding = "";
  /** As sent; empty when absent. */
  timeout = "";
  /** grpc-go's error message for an invalid `-bin` field; empty if all are valid. */
  binaryError = "";
  /** All fields except pseudo-headers and gRPC's reserved fields. The call owns the array. */
  metadata: readonly HeaderField[] = noMetadata;

  read(list: HeaderList): void {
    this.valid = true;
    this.method = "";
    this.path = "";
    this.authorities = 0;
    this.contentType = "";
    this.encoding = "";
    this.timeout = "";
    this.binaryError = "";
    this.metadata = noMetadata;
    let scheme = false;
    let regular = false;
    let metadata: HeaderField[] | undefined;
    for (let index = 0; index < list.count; index++) {
      const field = list.fields[index];
      switch (field.kind) {
        case FieldKind.method:
          if (regular || this.method !== "") this.valid = false;
          this.method = field.value;
          break;
        case FieldKind.scheme:
          if (regular || scheme) this.valid = false;
          scheme = true;
          break;
        case FieldKind.path:
          if (regular || this.path !== "") this.valid = false;
          this.path = field.value;
          break;
        case FieldKind.authority:
          if (regular) this.valid = false;
          this.authorities++;
          break;
        case FieldKind.contentType:
          regular = true;
          this.contentType = field.value;
          break;
        case FieldKind.te:
          regular = true;
          if (field.value !== "trailers") this.valid = false;
          break;
        case FieldKind.grpcEncoding:
          regular = true;
          this.encoding = field.value;
          break;
        case FieldKind.grpcTimeout:
          regular = true;
          this.timeout = field.value;
          break;
        case FieldKind.grpcAcceptEncoding:
          regular = true;
          break;
        case FieldKind.status:
        case FieldKind.connectionSpecific:
        case FieldKind.malformed:
          this.valid = false;
          break;
        default:
          regular = true;
          if (field.kind === FieldKind.binary && this.binaryError === "") this.binaryError = binaryError(field);
          if (metadata === undefined) metadata = [field];
          else metadata.push(field);
      }
    }
    if (metadata !== undefined) this.metadata = metadata;
    if (this.method === "" || !scheme || this.path === "") this.valid = false;
  }
}

/** Validates standard base64, padded if its length is a multiple of 4, and returns the error of Go's decoder, or "". */
function binaryError({ name, value }: HeaderField): string {
  const padded = value.length % 4 === 0;
  const text = padded ? value.replace(/={1,2}$/, "") : value;
  const illegal = text.search(/[^A-Za-z0-9+/]/);
  let position = illegal;
  if (illegal < 0 && text.length % 4 === 1) position = text.length - 1;
  if (position < 0) return "";
  const what = `malformed binary metadata ${JSON.stringify(value)} in header ${JSON.stringify(name)}`;
  return `${what}: illegal base64 data at input byte ${position}`;
}

/**
 * The subtype of a gRPC content type: `""` for `application/grpc`, `proto` for `application/grpc+proto`. Undefined for
 * a non-gRPC content type.
 */
export function contentSubtype(contentType: string): string | undefined {
  if (!contentType.startsWith("application/grpc")) return undefined;
  const rest = contentType.slice("application/grpc".length);
  if (rest === "") return "";
  return rest[0] === "+" || rest[0] === ";" ? rest.slice(1) : undefined;
}
